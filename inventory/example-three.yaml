# An inventory of ha-install: three machines that run the control plane and your pods.
# The cluster survives the loss of any one of them.
#
# "ha-install init" without --shape writes an inventory that shows all other fields.

apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: example # commands that delete data ask for it

spec:
  kubernetes:
    version: v1.38.0

  # An unused IP address in the machines' network. keepalived moves it between them.
  endpoint:
    host: 192.0.2.10
  loadBalancer:
    mode: masters

  ssh:
    user: debian # not root: sudo is used

  hosts:
    - name: cp-[1:3]
      address: 192.0.2.[11:13]
      role: control-plane
      taints: [] # they also run your pods

  # Each master renews its own certificates, months before they expire.
  certificates:
    autoRenew: true
