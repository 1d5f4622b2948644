package preflight

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// BootFault is something that works on a node now, and that its next boot would break.
type BootFault struct {
	Text, Fix string
	// Fatal means that the kubelet would not start. The other faults depend on more than a host's files show.
	Fatal bool
}

func (f BootFault) String() string { return f.Text + "; " + f.Fix }

// NextBoot runs those checks of a node that concern its next boot, in one round trip. It leaves
// out forwarding, which is part of the node's declaration.
func NextBoot(ctx context.Context, c *inventory.Cluster, ih inventory.Host, h host.Reader) ([]BootFault, error) {
	if ih.Role == inventory.RoleLoadBalancer {
		return nil, nil
	}
	facts, err := hostfacts.ReadNextBoot(ctx, h, endpointName(c), c.Spec.Network.HasIPv6())
	if err != nil {
		return nil, err
	}
	withPolicies := flannel(c) && c.Spec.Network.CNI.NetworkPolicy != inventory.NetworkPolicyIgnore
	return decideNextBoot(checkedHost{c.For(ih), &Options{NetworkPolicy: withPolicies}, ih, facts}), nil
}

func decideNextBoot(s checkedHost) (all []BootFault) {
	if swap := decideSwap(s)[0]; swap.Severity != OK {
		all = append(all, BootFault{
			Text:  "swap comes on at the next boot (" + strings.Join(s.facts.SwapAtBoot, ", ") + "), and the kubelet would not start",
			Fix:   "run there as root: " + swapOffCommand(s.facts.SwapAtBoot),
			Fatal: !slices.Contains(s.cluster.Spec.Preflight.IgnoreErrors, CheckSwap),
		})
	}
	s.facts.IPv6SysctlFiles = slices.DeleteFunc(slices.Clone(s.facts.IPv6SysctlFiles), func(line hostfacts.Sysctl) bool {
		return !strings.HasSuffix(line.Key, "disable_ipv6")
	})
	for _, v := range slices.Concat(disabledModules(s), ipv6SysctlFiles(s), forgottenEndpointName(s)) {
		all = append(all, BootFault{Text: v.Seen + ", and the node needs " + v.Wanted, Fix: v.Fix})
	}
	return all
}

// swapOffCommand is swapRemedy as one command. With swap.target masked, fstab may stay as it is.
func swapOffCommand(sources []string) string {
	mask, more := []string{"systemctl", "mask", "swap.target"}, ""
	for _, source := range sources {
		switch {
		case source == "/etc/waagent.conf":
			more = " && sed -i 's/^ResourceDisk.EnableSwap=y/ResourceDisk.EnableSwap=n/' " + source
		case !strings.Contains(source, " "): // a unit
			mask = append(mask, source)
		}
	}
	return shell.Quote(mask) + more
}
