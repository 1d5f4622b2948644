endpoint: {host: 198.51.100.100, port: 443}
loadBalancer:
  mode: dedicated
  vip: 198.51.100.100
  interface: eth0
  virtualRouterID: 77
  frontends:
    - {name: http, port: 80, targetPort: 30080, hosts: [w-1], proxyProtocol: true, maxConnections: 500}
    - {name: api, port: 6443, hosts: [cp-1, cp-2]}
network:
  podCIDR: 172.20.0.0/14
  serviceCIDR: 172.28.0.0/20
  dnsDomain: east.internal
  cni: {plugin: flannel, port: 4789, networkPolicy: ignore}
