apiVersion: v1
kind: ConfigMap
metadata: {name: kubernetes-services-endpoint}   # calico-node takes its keys as environment variables
data:
  IP_AUTODETECTION_METHOD: kubernetes-internal-ip   # otherwise it may choose another interface than the Node's
