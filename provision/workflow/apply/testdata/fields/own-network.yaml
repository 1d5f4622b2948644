kubernetes: {version: v1.35.4}
endpoint: {host: api.example.com}
loadBalancer: {mode: external}
network: {cni: {plugin: manifests, manifests: [settings.yaml]}}
kubeadm: {clusterConfiguration: {imageRepository: registry.k8s.io, proxy: {disabled: true}}}
hosts:
  - {name: "cp-[1:3]", role: control-plane, address: "198.51.100.[21:23]", taints: []}
