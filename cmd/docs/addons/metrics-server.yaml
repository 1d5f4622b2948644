# For kubectl top and autoscaling. It verifies the kubelets with the cluster's CA.
# metrics-server has run in containers, compiled from its source.
spec:
  addons:
    - name: metrics-server
      manifest: https://github.com/kubernetes-sigs/metrics-server/releases/download/v0.8.1/components.yaml
