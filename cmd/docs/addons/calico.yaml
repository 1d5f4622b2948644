# Calico as the pod network of a new cluster. It takes the pods' range from kubeadm-config, which has spec.network.podCIDR.
# Copy calico-settings.yaml beside the inventory.
# ha-install opens no port for Calico, and preflight says so. The hosts' firewalls must pass UDP 4789 (VXLAN), and forward the pods' range:
# between hosts of one subnet, Calico sends the pods' packets without a tunnel.
# This example was only rendered, and has never run.
spec:
  network:
    cni: {plugin: none}
  addons:
    - {name: calico-settings, manifest: calico-settings.yaml, namespace: kube-system}
    - name: calico
      manifest: https://raw.githubusercontent.com/projectcalico/calico/v3.32.1/manifests/calico-vxlan.yaml
      sha256: c2ab4f9a4ecde01d66e6f040d6745cd7f174d5ded573164c809ffb9f40a9d566
      namespace: kube-system
