# An inventory of ha-install: one machine that runs the control plane and your pods.
# It is for trying things out, since nothing survives the loss of that machine.
#
# "ha-install init" without --shape writes an inventory that shows all other fields.

apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: example # commands that delete data ask for it

spec:
  kubernetes:
    version: v1.38.0

  # Each node has a balancer of its own, so the API needs no further address.
  loadBalancer:
    mode: local

  ssh:
    user: debian # not root: sudo is used

  hosts:
    - name: cp-1
      address: 192.0.2.11
      role: control-plane
      taints: [] # it also runs your pods

  # The master renews its own certificates, months before they expire.
  certificates:
    autoRenew: true
