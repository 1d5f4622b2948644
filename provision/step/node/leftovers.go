package node

import (
	"context"
	"net/netip"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// leftovers are the parts of an earlier pod network that would keep pods from starting.
type leftovers struct {
	plugin  string
	configs []string // containerd takes the first by name
	bridge  bool     // cni0 has an address from before, and no container
}

var leftoversScript = shell.Script(scripts, "node/leftovers.sh", nil)

func findLeftovers(ctx context.Context, k *Kit, ih inventory.Host, h host.Reader) (l leftovers, err error) {
	if !k.Cluster.Spec.Network.CNI.Managed() || k.Facts[ih.Name].Node {
		return l, nil
	}
	t := netplugin.Of(k.Cluster).Traits()
	l.plugin = t.Name
	out, err := h.Query(ctx, "sh", "-c", leftoversScript, "leftovers")
	for line := range strings.Lines(string(out)) {
		line = strings.TrimSuffix(line, "\n")
		if _, notAddress := netip.ParsePrefix(line); notAddress == nil {
			l.bridge = true // even one within the pod network: this node will get a new subnet
		} else if t.Shadows(line) {
			l.configs = append(l.configs, line)
		}
	}
	return l, err
}

func (l leftovers) empty() bool { return len(l.configs) == 0 && !l.bridge }

func (l leftovers) clear(ctx context.Context, h host.Host) error {
	for _, file := range l.configs {
		if err := hostfiles.MoveAside(ctx, h, file); err != nil {
			return err
		}
	}
	if !l.bridge {
		return nil
	}
	phase.Tell(ctx, h.Name()+": deleting the unused bridge cni0 of an earlier pod network")
	return system.RunAll(ctx, h, []string{"ip", "link", "delete", "cni0"})
}

func (l leftovers) explain() (changes []phase.Change) {
	for _, file := range l.configs {
		changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: file, Text: "moved aside: containerd would use it instead of " + l.plugin + "'s"})
	}
	if l.bridge {
		changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: "cni0", Text: "deleted: the unused bridge of an earlier pod network"})
	}
	return changes
}
