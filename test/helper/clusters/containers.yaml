apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: 198.51.100.100}
  software: {bundle: bundle.tar}
  network:
    cni: {backend: host-gw}
  preflight: {ignoreErrors: [SystemVerification, Memory]}
  kubeadm:
    clusterConfiguration:
      apiServer:
        certSANs: [api.example.org, localhost]
        extraArgs: [{name: goaway-chance, value: "0"}, {name: v, value: "2"}]
      imageRepository: registry.example.org/k8s
    kubeletConfiguration: {failCgroupV1: false, cgroupDriver: cgroupfs, containerLogMaxSize: null}
    kubeProxyConfiguration: {conntrack: {maxPerCore: 0, min: 0}}
  containerd:
    plugins:
      io.containerd.cri.v1.runtime: {restrict_oom_score_adj: true}
  hosts:
    - {name: lb-1, role: load-balancer, address: 198.51.100.11}
    - {name: lb-2, role: load-balancer, address: 198.51.100.12}
    - {name: cp-1, role: control-plane, address: 198.51.100.21, taints: []} # takes everybody's pods
    - {name: cp-2, role: control-plane, address: 198.51.100.22}
    - {name: cp-3, role: control-plane, address: 198.51.100.23}
    - name: w-1
      role: worker
      address: 198.51.100.31
      taints: [{key: dedicated, value: db, effect: NoSchedule}]
