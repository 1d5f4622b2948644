package node

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/machine/system"
)

// OpenFirewalls adds the cluster's rules to the hosts' active firewalls, if the inventory asks for that.
func OpenFirewalls(k *Kit) []phase.Stage {
	if k.Cluster.Spec.Firewall != inventory.FirewallManage {
		return nil
	}
	return []phase.Stage{k.InParallel(k.Cluster.Spec.Hosts, openFirewall)}
}

func openFirewall(k *Kit, ih inventory.Host) phase.Phase {
	h := k.On(ih.Name)
	p := phase.Phase{Name: firewall.Phase, Host: ih.Name, ForAll: true} // phases on other hosts connect to this one
	return phase.With(p, phase.Work[firewall.Change]{
		Read: func(ctx context.Context) (firewall.Change, error) { return firewall.Missing(ctx, k.Cluster, ih, h) },
		Done: firewall.Change.Empty,
		Do: func(ctx context.Context, missing firewall.Change) error {
			load := func(ctx context.Context, _ []string) error { return system.RunAll(ctx, h, missing.Commands...) }
			return declared.Set{Name: firewall.Phase, Files: missing.Files, Load: load}.Make(ctx, h)
		},
		Explain: func(ctx context.Context, missing firewall.Change) ([]phase.Change, error) {
			explained, err := ExplainFiles(ctx, k, h, missing.Files)
			for _, argv := range missing.Commands {
				explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: "the firewall", Text: shell.Quote(argv)})
			}
			return explained, err
		},
	})
}
