# Services of type LoadBalancer. Put your free addresses into metallb-pool.yaml, beside the inventory.
spec:
  addons:
    - name: metallb
      manifest: https://raw.githubusercontent.com/metallb/metallb/v0.16.1/config/manifests/metallb-native.yaml
      sha256: bf25feebb7582ca7df845efd52ffbc2960d6cbf4cfc972f47fded9f788b67f0b
      namespace: metallb-system
    - {name: metallb-pool, manifest: metallb-pool.yaml, namespace: metallb-system}
