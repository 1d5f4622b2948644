---
kube_version: 1.36.3
kube_network_plugin: calico
kube_service_addresses: 10.233.0.0/18
kube_pods_subnet: 10.233.64.0/18
cluster_name: cluster.local
dns_domain: "{{ cluster_name }}"
supplementary_addresses_in_ssl_keys: [api.example.com]
registry_password: s3cr3t!
