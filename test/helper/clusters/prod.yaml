apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: 198.51.100.100}
  software: {bundle: bundle.tar}
  pki: {directory: pki}
  backup: {schedule: off} # see WithBackup
  certificates: {autoRenew: false} # see WithCertificates
  hosts:
    - {name: lb-1, role: load-balancer, address: 198.51.100.11}
    - {name: lb-2, role: load-balancer, address: 198.51.100.12}
    - {name: cp-1, role: control-plane, address: 198.51.100.21}
    - {name: cp-2, role: control-plane, address: 198.51.100.22}
    - {name: cp-3, role: control-plane, address: 198.51.100.23}
    - {name: w-1, role: worker, address: 198.51.100.31}
