# One control plane host that also runs pods, for trying out: nothing survives
# its loss. The name of the endpoint leads to the host itself, by DNS or by
# /etc/hosts on all machines; with a name, more control plane hosts and a
# balancer can come later.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: trial
spec:
  kubernetes:
    version: v1.38.0
  endpoint:
    host: k8s.trial.example.com
  loadBalancer:
    mode: external
  hosts:
    - name: cp-1
      address: 192.0.2.11
      role: control-plane
      taints: [] # pods may run here
  software:
    source: installed
