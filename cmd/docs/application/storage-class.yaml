apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local-retained
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
    defaultVolumeType: local   # Velero skips the default, hostPath
provisioner: rancher.io/local-path
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Retain   # a deleted claim leaves its data
