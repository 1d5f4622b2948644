# shellcheck shell=sh
# Lists the addresses of Cilium's agent in a network, and those of its pods as if a link "lxc" had them.
set -eu
network=$1
ip -oneline address show to "$network"
# containerd keeps each sandbox's result, under the name of the CNI network.
grep -shoE '"address":"[^"]+"' /var/lib/cni/results/cilium-*-eth0 /var/lib/cni/results/portmap-*-eth0 |
	sed -E 's/.*"([^"]+)"$/0: lxc inet \1/'
