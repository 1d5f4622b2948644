apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
  - {name: controlplane, connection: {proxyProtocol: Direct}}
