# An inventory of ha-install: three control plane hosts, two load balancers in
# front of them and one worker.
#
#   ha-install validate    reports every error in this file
#   ha-install apply       brings the cluster up, or finishes what is missing
#   ha-install explain     describes a field, such as spec.backup
#   ha-install schema      prints the JSON Schema, for completion in editors
#
# Lines that are commented out show the default, or an example.

apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: example # commands that delete data ask for it

spec:
  kubernetes:
    version: v1.38.0 # 1.33 or later

  # Where clients and kubelets find the API: an unused IP address
  # (keepalived moves it between the load balancers), or a DNS name.
  endpoint:
    host: 192.0.2.10
    # port: 6443 # with loadBalancer.mode masters: 8443

  loadBalancer:
    mode: dedicated # HAProxy and keepalived on the hosts with role load-balancer;
    #                 masters: on the control plane hosts, at another port than the
    #                 API servers' own 6443, with no load-balancer hosts;
    #                 local: HAProxy on every node, for hosts in different subnets;
    #                 delete the endpoint and the load-balancer hosts;
    #                 external: your own balancer, which is only checked
    # vip: 192.0.2.10       # needed when endpoint.host is a DNS name
    # interface: eth0       # default: the one with the host's internal address
    # virtualRouterID: 51   # one that no other VRRP on this network uses
    # dnsName: k8s.example.com # only with mode local: a name for all control plane hosts
    # frontends:            # further ports, forwarded to the workers
    #   - {name: https, port: 443, targetPort: 30443}

  # How all hosts are reached; a host's own "ssh" overrides it field by field.
  # Omitted fields follow ssh's defaults and ~/.ssh/config. Host keys
  # are always verified.
  ssh:
    user: debian # not root: sudo is used
    # sudoPasswordFile: sudo-password # or run with -K to be asked
    # port: 22
    # identityFiles: [~/.ssh/id_ed25519]
    # agent: true
    # knownHosts: [~/.ssh/known_hosts]
    # bastion:
    #   address: jump.example.com
    #   user: jump

  hosts:
    - name: cp-1
      address: 192.0.2.11 # where SSH reaches it: IP address or DNS name
      # internalAddress: 10.0.0.11  # inside the cluster; default: address
      role: control-plane # "master" means the same
      # ssh:
      #   port: 2222
      #   hostKeys: [ssh-ed25519 AAAA...]  # instead of known_hosts
    - name: cp-2
      address: 192.0.2.12
      role: control-plane
    - name: cp-3
      address: 192.0.2.13
      role: control-plane

    - name: lb-1
      address: 192.0.2.21
      role: load-balancer
    - name: lb-2
      address: 192.0.2.22
      role: load-balancer

    - name: worker-1
      address: 192.0.2.31
      role: worker
      # labels:
      #   topology.kubernetes.io/zone: rack-1
      # taints:
      #   - key: example.com/gpu
      #     effect: NoSchedule
    # - name: gpu-[01:04]   # a range: gpu-01 to gpu-04
    #   address: 192.0.2.[41:44]
    #   role: worker
    #   group: gpu

  # Settings that several hosts share: labels, taints, ssh, kubelet and containerd.
  # groups:
  #   - name: gpu
  #     labels: {example.com/gpu: "true"}
  #     kubeletConfiguration: {podPidsLimit: 4096}

  # Further system packages of every node. A group or a host can name more.
  # packages: [open-iscsi, nfs-common]

  # The pod and service networks: no host may have an address in them.
  network:
    podCIDR: 10.244.0.0/16
    serviceCIDR: 10.96.0.0/12
    # dnsDomain: cluster.local
    cni:
      plugin: flannel # or cilium; manifests: your own, applied in order; none: you add one later
      # backend: vxlan   # flannel only; host-gw: plain routes, hosts on one layer 2 network
      # port: 8472       # vxlan's UDP port; choose another on VMware's NSX
      # networkPolicy: enforce # or ignore; new clusters enforce, running ones stay as they are
      # manifests: [cni/operator.yaml, cni/network.yaml]

  # Binaries and images are downloaded to this machine, verified, and pushed over SSH.
  # Instead, name a file of "ha-install bundle create" under "bundle", or write
  # "source: installed" when the hosts have them.
  # software:
  #   mirror: {files: https://mirror.example.com/files, images: registry.example.com}

  # "fast" halves the timeouts after a failure. It needs SSDs and cores of their own.
  # failover: standard

  # With "manage", apply adds the cluster's rules to an active firewalld, ufw or nftables.
  # firewall: check

  # How nodes reach the images of your workloads. Each credentialsFile holds USER:PASSWORD.
  # proxy:
  #   http: http://proxy.example.com:3128
  #   noProxy: [.example.com]
  # registries:
  #   - {name: docker.io, mirror: "https://mirror.example.com", caFile: ca.pem, credentialsFile: login}

  # Each master renews its own certificates, months before they expire.
  certificates:
    autoRenew: true
    # window: "Sat,Sun 02:00-05:00" # in UTC; default: at any time

  # The masters defragment etcd by themselves, one at a time, in this window (UTC).
  # etcd:
  #   defragmentWindow: "Sun 03:00-05:00"

  # Your own CA, laid out like /etc/kubernetes/pki; default: a new CA.
  # pki:
  #   directory: pki

  # By default, the masters take a backup of etcd every day, record every change in
  # between, and keep a week. Only copies survive the loss of all masters: each
  # backup goes to all of them, and the masters get the keys that are named here.
  # backup:
  #   schedule: "0 2 * * *" # cron, in UTC; an interval such as 6h; or off
  #   keep: 7               # on each master, and at each destination
  #   keepDays: 14          # and all of the last 14 days
  #   log: true             # of every change in between, for "restore --at"
  #   recipients: [age1...] # more keys that can open every backup
  #   copies:
  #     - to: sftp://backup@nas.example.com:22/srv/backups
  #       ssh: {identityFiles: [backup-key]} # the masters use no agent and no bastion
  #     - to: s3://bucket/prefix
  #       endpoint: https://s3.example.com # default: Amazon's
  #       region: eu-central-1
  #       credentialsFile: s3-credentials  # in the form of ~/.aws/credentials
  #     - to: masters:///var/backups/ha-install # on every control plane host

  # Logins through OpenID Connect, as in Kubernetes' AuthenticationConfiguration.
  # authentication:
  #   jwt:
  #     - issuer: {url: "https://login.example.com", audiences: [kubernetes]}
  #       claimMappings:
  #         username: {claim: email, prefix: ""}
  #         groups: {claim: groups, prefix: "oidc:"}

  # Failed checks that only warn, by the name that preflight prints.
  # preflight:
  #   ignoreErrors: [Memory]

  # Fields merged over what is generated, for settings without a field above.
  # kubeadm:
  #   clusterConfiguration:
  #     apiServer:
  #       certSANs: [k8s.example.com]
  #   kubeletConfiguration:
  #     maxPods: 200
  #   kubeProxyConfiguration:
  #     mode: nftables
  # containerd:
  #   debug:
  #     level: info
