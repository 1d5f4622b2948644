# The lab's hosts: read by the Vagrantfile and by the Go package beside it.
# 198.51.100.0/24 is a documentation network (RFC 5737): it exists nowhere else.
bridge: ha-lab0
network: 198.51.100.0/24
gateway: 198.51.100.1 # the machine's side of the bridge; it forwards nothing
vip: 198.51.100.10
hosts:
  - {name: lb-1, address: 198.51.100.11, role: load-balancer, memory: 512}
  - {name: lb-2, address: 198.51.100.12, role: load-balancer, memory: 512}
  - {name: cp-1, address: 198.51.100.21, role: control-plane, memory: 2560}
  - {name: cp-2, address: 198.51.100.22, role: control-plane, memory: 2560}
  - {name: cp-3, address: 198.51.100.23, role: control-plane, memory: 2560}
  - {name: w-1, address: 198.51.100.31, role: worker, memory: 1536}
  # Spares are started only when they are asked for by name.
  - {name: cp-4, address: 198.51.100.24, role: control-plane, memory: 2560, spare: true}
  - {name: cp-5, address: 198.51.100.25, role: control-plane, memory: 2560, spare: true}
  - {name: w-2, address: 198.51.100.32, role: worker, memory: 1536, spare: true}
  # Distributions of their own, Ubuntu 24.04 and Debian 13: what joins a cluster of another one.
  - {name: cp-6, address: 198.51.100.26, role: control-plane, memory: 2560, spare: true, distribution: noble}
  - {name: w-3, address: 198.51.100.33, role: worker, memory: 1536, spare: true, distribution: trixie}
# Emulated, with a kernel of their own. A test starts them by name; Vagrant does not know them.
machines:
  - {name: vm-1, address: 198.51.100.35, role: worker, memory: 1536}
  - {name: vm-2, address: 198.51.100.36, role: worker, memory: 1536, selinux: true}
  - {name: vm-3, address: 198.51.100.37, role: worker, memory: 1536, arm64: true}
  - {name: vm-4, address: 198.51.100.38, role: control-plane, memory: 2560}
