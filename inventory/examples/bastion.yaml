# Hosts in a private network behind a jump host, under a DNS name; one balancer
# is reached directly. All host keys are pinned in one known_hosts file, that of
# the jump host here.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: bastion
spec:
  kubernetes:
    version: v1.35.4
  endpoint:
    host: k8s.example.com
  loadBalancer:
    vip: 10.0.0.10
    interface: eth1
    virtualRouterID: 77
  ssh:
    user: admin
    identityFiles: [~/.ssh/cluster]
    agent: false
    knownHosts: [known_hosts]
    bastion:
      address: jump.example.com
      port: 2222
      user: jump
      identityFiles: [~/.ssh/jump]
      hostKeys:
        - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIC5GlJnXFZmRCWJ4uEkuZLJ3zDmYPXLw9f4DqCtVQuQY
  hosts:
    - name: cp-1
      address: 10.0.0.11
      role: master
      labels: &rack-1 {topology.kubernetes.io/zone: rack-1}
    - name: cp-2
      address: 10.0.0.12
      role: master
      labels: &rack-2 {topology.kubernetes.io/zone: rack-2}
    - name: cp-3
      address: 10.0.0.13
      role: master
      labels: {topology.kubernetes.io/zone: rack-3}
    - name: lb-1
      address: lb-1.example.com
      internalAddress: 10.0.0.21
      role: load-balancer
      ssh:
        port: 22022
        bastion:
          address: none
    - name: lb-2
      address: 10.0.0.22
      role: load-balancer
    - name: worker-1
      address: 10.0.0.31
      role: worker
      labels: *rack-1
    - name: worker-2
      address: 10.0.0.32
      role: worker
      labels:
        <<: *rack-2
        example.com/disk: fast
      taints:
        - key: example.com/disk
          value: fast
          effect: PreferNoSchedule
  network:
    podCIDR: 10.128.0.0/14
    serviceCIDR: 172.20.0.0/16
    dnsDomain: k8s.example.com
    cni:
      plugin: manifests
      manifests: [cni/operator.yaml, cni/network.yaml]
  software:
    bundle: /srv/ha-install-bundle-v1.35.4-amd64.tar
  pki:
    directory: pki
  preflight:
    ignoreErrors: [Memory]
  kubeadm:
    clusterConfiguration:
      apiServer:
        certSANs: [k8s.example.org]
        extraArgs:
          - name: audit-log-maxage
            value: "30"
    kubeletConfiguration:
      maxPods: 200
    kubeProxyConfiguration:
      mode: nftables
  containerd:
    plugins:
      io.containerd.cri.v1.runtime:
        max_container_log_line_size: 32768
