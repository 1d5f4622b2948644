package fidelity

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
)

// Scripts for the claim about a Node's pod network.
const (
	MakeBridge = `set -eu
ip link add cni0 type bridge
mkdir -p /run/flannel
echo FLANNEL_SUBNET=10.244.0.1/24 >/run/flannel/subnet.env
`
	SeeBridge = `if [ -e /sys/class/net/cni0 ] && [ -e /run/flannel/subnet.env ]; then echo there; else echo gone; fi
`
)

func podNetworkEnds() Claim {
	end, detach, look := kubehost.RemovePodNetworkCommand(), podnetwork.DetachPodsCommand(), []string{"sh", "-c", SeeBridge}
	return Claim{"a pod network is taken away, and one that is not there is no trouble", []string{"sh ... " + end[3], "sh ... " + detach[3]}, func(ctx context.Context, s *Scene) string {
		all := []string{s.run(ctx, "sh", "-c", MakeBridge), s.answers(ctx, look), s.run(ctx, end...), s.answers(ctx, look), s.run(ctx, end...)}
		all = append(all, s.run(ctx, "sh", "-c", MakeBridge), s.run(ctx, detach...), s.answers(ctx, look), s.run(ctx, detach...), s.run(ctx, end...))
		return strings.Join(all, ", ")
	}, "done, there, done, gone, done, done, done, gone, done, done"}
}

func pluginsEnd() Claim {
	look := []string{"sh", "-c", SeeBridge}
	calls := []string{"sh ... " + netplugin.Flannel{}.RemoveCommand()[3], "sh ... " + netplugin.Cilium{}.RemoveCommand()[3], "sh ... " + netplugin.Cilium{}.AddressesCommand("10.244.0.0/16")[3]}
	return Claim{"one plugin is removed, and leaves the other", calls, func(ctx context.Context, s *Scene) string {
		return strings.Join([]string{s.ends(ctx, []string{"sh", "-c", MakeBridge}, netplugin.Cilium{}.RemoveCommand()), s.answers(ctx, netplugin.Cilium{}.AddressesCommand("10.244.0.0/16"), look),
			s.ends(ctx, netplugin.Flannel{}.RemoveCommand(), netplugin.Flannel{}.RemoveCommand()), s.answers(ctx, look)}, "; ")
	}, "done, done; , there; done, done; gone"}
}
