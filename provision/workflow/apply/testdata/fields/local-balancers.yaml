endpoint: {host: 127.0.0.1, port: 7444}
loadBalancer: {mode: local, dnsName: api.example.com}
network: {cni: {backend: host-gw}}
hostsFrom: hosts.ini
hosts: [{name: w-1, role: worker, address: 198.51.100.31}]
