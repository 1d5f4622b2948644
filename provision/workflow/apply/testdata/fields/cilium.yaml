network:
  cni:
    plugin: cilium
    port: 8473
    cilium: {version: 1.20.4, kubeProxyReplacement: true, values: {hubble: {enabled: true}}}
