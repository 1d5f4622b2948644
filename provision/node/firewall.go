package node

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/firewall"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/system"
)

// OpenFirewalls adds the cluster's rules to the hosts' active firewalls, if the inventory asks for that.
func OpenFirewalls(k *Kit) []phase.Stage {
	if k.Cluster.Spec.Firewall != inventory.FirewallManage {
		return nil
	}
	return []phase.Stage{k.InParallel(k.Cluster.Spec.Hosts, openFirewall)}
}

func openFirewall(k *Kit, ih inventory.Host) phase.Phase {
	read := func(ctx context.Context) (host.Host, firewall.Change, error) {
		h := k.On(ih.Name)
		missing, err := firewall.Missing(ctx, k.Cluster, ih, h)
		return h, missing, err
	}
	return phase.Phase{
		Name: firewall.Phase, Host: ih.Name,
		ForAll: true, // phases on other hosts connect to this one
		Done: func(ctx context.Context) (bool, error) {
			_, missing, err := read(ctx)
			return missing.Empty(), err
		},
		Do: func(ctx context.Context) error {
			h, missing, err := read(ctx)
			if err != nil {
				return err
			}
			load := func(ctx context.Context, _ []string) error { return system.RunAll(ctx, h, missing.Commands...) }
			return declared.Set{Name: firewall.Phase, Files: missing.Files, Load: load}.Make(ctx, h)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			h, missing, err := read(ctx)
			if err != nil {
				return nil, err
			}
			explained, err := ExplainFiles(ctx, k, h, missing.Files)
			for _, argv := range missing.Commands {
				explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: "the firewall", Text: host.Quote(argv)})
			}
			return explained, err
		},
	}
}
