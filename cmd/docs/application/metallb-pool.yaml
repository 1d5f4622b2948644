apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: default}
spec:
  addresses: [198.51.100.200-198.51.100.220]
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: default}
