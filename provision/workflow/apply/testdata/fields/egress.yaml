firewall: manage
preflight: {ignoreErrors: [Memory]}
proxy: {http: "http://proxy.example.com:3128", https: "http://proxy.example.com:3129", noProxy: [.example.com], credentialsFile: login}
registries:
  - {name: docker.io, mirror: "https://harbor.example.com/v2/hub", caFile: pki/ca.crt, credentialsFile: login}
  - {name: "registry.example.com:5000", caFile: pki/ca.crt}
  - {name: _default, mirror: "https://mirror.example.com"}
containerd:
  metrics: {address: "127.0.0.1:1338"}
  plugins:
    io.containerd.cri.v1.images:
      discard_unpacked_layers: true
      pinned_images: {former: "registry.example.com/k8s/pause:3.9"}
kubeadm:
  kubeletConfiguration: {cgroupDriver: cgroupfs}
