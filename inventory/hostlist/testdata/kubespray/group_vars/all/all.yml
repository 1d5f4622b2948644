---
loadbalancer_apiserver:
  address: 192.0.2.100
  port: 8383
bin_dir: /usr/local/bin
