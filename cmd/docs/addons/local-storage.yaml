# The StorageClass local-path: volumes on a node's own disk. No backup of ha-install has their data.
spec:
  addons:
    - name: local-storage
      manifest: https://raw.githubusercontent.com/rancher/local-path-provisioner/v0.0.37/deploy/local-path-storage.yaml
      sha256: 9781b39c24f3f651bd6d6e41b561e04e4904bbdb6d4f8c7a6009df3a702dcd65
      namespace: local-path-storage
      privileged: true   # its helper pods mount host directories
