# Three control plane hosts behind a balancer that somebody else runs.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: external-balancer
spec:
  kubernetes:
    version: v1.38.0
  endpoint:
    host: k8s.example.com
    port: 443
  loadBalancer:
    mode: external
  hosts:
    - {name: cp-1, address: 192.0.2.11, role: control-plane}
    - {name: cp-2, address: 192.0.2.12, role: control-plane}
    - {name: cp-3, address: 192.0.2.13, role: control-plane}
  software:
    bundle: ha-install-bundle-v1.38.0-amd64.tar
