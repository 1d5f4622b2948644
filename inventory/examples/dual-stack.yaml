# Pods and Services get IPv6 addresses beside their IPv4 addresses. SSH, etcd and the endpoint use IPv4.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: dual-stack
spec:
  kubernetes:
    version: v1.38.0
  endpoint:
    host: 192.0.2.10
  loadBalancer:
    mode: masters
  hosts:
    - {name: "cp-[1:3]", address: "192.0.2.[21:23]", ipv6Address: "2001:db8::[21:23]", role: control-plane}
    - {name: w-1, address: 192.0.2.31, ipv6Address: "2001:db8::31", role: worker}
  network:
    ipv6:
      podCIDR: fd12:3456:789a::/56
      serviceCIDR: fd12:3456:789a:100::/112
