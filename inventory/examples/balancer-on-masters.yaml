# Three control plane hosts that balance themselves: HAProxy and keepalived run
# on each of them, and the address moves between them.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: balancer-on-masters
spec:
  kubernetes:
    version: v1.38.0
  endpoint:
    host: 192.0.2.10 # port 8443: the API servers themselves have 6443
  loadBalancer:
    mode: masters
  hosts:
    - {name: cp-1, address: 192.0.2.11, role: control-plane}
    - {name: cp-2, address: 192.0.2.12, role: control-plane}
    - {name: cp-3, address: 192.0.2.13, role: control-plane}
    - {name: worker-1, address: 192.0.2.31, role: worker}
  software:
    bundle: ha-install-bundle-v1.38.0-amd64.tar
