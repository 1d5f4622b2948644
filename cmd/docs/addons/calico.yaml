# Calico as the pod network of a new cluster. It takes the pods' range from kubeadm-config.
# The hosts' firewalls must pass TCP 179 and IP-in-IP.
spec:
  network:
    cni: {plugin: none}
  addons:
    - name: calico
      manifest: https://raw.githubusercontent.com/projectcalico/calico/v3.32.1/manifests/calico.yaml
      sha256: a1df919d9721cf667accdc3e72848911b0cb25cfab7d2478ad0c996302c95744
      namespace: kube-system
