# For a Cilium that plugin: cilium cannot give you, such as another minor. This example has not run.
# The hosts' firewalls must pass UDP 8472 and TCP 4240.
# This example was only rendered, and has never run.
spec:
  network:
    cni: {plugin: none}
  addons:
    - name: cilium
      chart: https://helm.cilium.io/cilium-1.20.0.tgz
      sha256: c5f013912360d1a334f44ef25f36da59ba3414cdb48f466ee12d0c4fdff27883
      namespace: kube-system
      values:
        ipam: {mode: kubernetes}   # addresses from spec.network.podCIDR
        hubble: {enabled: false}
        loadBalancer: {serviceTopology: true}   # pods ask the DNS server of their own node, so that another node's failure costs no lookup
