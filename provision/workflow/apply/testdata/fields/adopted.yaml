adopted:
  packages: true
  patches: {kube-scheduler: {metadata: {labels: {example.com/team: platform}}}}
kubeadm: {clusterConfiguration: {apiServer: {certSANs: [127.0.0.1, localhost]}}}
hosts:
  - {name: "cp-[1:3]", role: control-plane, address: "198.51.100.[21:23]"}
  - {name: w-1, role: worker, address: 198.51.100.31}
