# Three control plane hosts in three subnets. Every node runs its own HAProxy,
# so the cluster needs no virtual IP and no balancer hosts.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: balancer-on-each-node
spec:
  kubernetes:
    version: v1.38.0
  loadBalancer:
    mode: local
    dnsName: k8s.example.com # optional, for people: one record for each control plane host
  hosts:
    - {name: cp-1, address: 192.0.2.11, role: control-plane}
    - {name: cp-2, address: 198.51.100.12, role: control-plane}
    - {name: cp-3, address: 203.0.113.13, role: control-plane}
    - {name: worker-1, address: 192.0.2.31, role: worker}
