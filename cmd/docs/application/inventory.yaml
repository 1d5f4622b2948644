# Three machines that run the control plane, and an application with HTTPS and volumes.
# ../application.md explains it. It has run in containers.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.38.0}
  endpoint: {host: 198.51.100.10}   # an unused address, for the API
  loadBalancer: {mode: masters}
  ssh: {user: admin}
  hosts:
    - name: cp-[1:3]
      address: 198.51.100.[21:23]
      role: control-plane
      taints: []
  addons:
    - name: local-storage
      manifest: https://raw.githubusercontent.com/rancher/local-path-provisioner/v0.0.37/deploy/local-path-storage.yaml
      sha256: 9781b39c24f3f651bd6d6e41b561e04e4904bbdb6d4f8c7a6009df3a702dcd65
      namespace: local-path-storage
      privileged: true   # its helper pods mount host directories
    - {name: storage-class, manifest: storage-class.yaml}
    - name: metallb
      manifest: https://raw.githubusercontent.com/metallb/metallb/v0.16.2/config/manifests/metallb-native.yaml
      sha256: e5f7c268f114c446dc60aaad71b7cabf861f637743e033e354d7d48592807c6d
      namespace: metallb-system
    - {name: metallb-pool, manifest: metallb-pool.yaml, namespace: metallb-system}
    - name: gateway-api
      manifest: https://github.com/kubernetes-sigs/gateway-api/releases/download/v1.6.3/standard-install.yaml
    - {name: traefik, manifest: traefik.yaml, namespace: traefik}
    - {name: shop-certificate, manifest: shop-certificate.yaml, namespace: shop}
    - {name: shop, manifest: shop.yaml, namespace: shop}
