package node

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// OpenFirewalls adds the cluster's rules to the hosts' active firewalls, if the inventory asks for that.
func OpenFirewalls(k *Kit) []phase.Stage { return changeFirewalls(k, firewall.Phase, firewall.Missing) }

// CloseFirewalls removes the rules that admit others than the inventory's hosts to etcd. It must follow a check
// that the inventory has every member.
func CloseFirewalls(k *Kit) []phase.Stage {
	return changeFirewalls(k, "firewall-close", firewall.Surplus)
}

type firewallReader func(context.Context, *inventory.Cluster, inventory.Host, host.Reader) (firewall.Change, error)

func changeFirewalls(k *Kit, name string, read firewallReader) []phase.Stage {
	if k.Cluster.Spec.Firewall != inventory.FirewallManage {
		return nil
	}
	return []phase.Stage{k.InParallel(k.Cluster.Spec.Hosts, func(k *Kit, ih inventory.Host) phase.Phase {
		return changeFirewall(k, ih, name, read)
	})}
}

func changeFirewall(k *Kit, ih inventory.Host, name string, read firewallReader) phase.Phase {
	h := k.On(ih.Name)
	p := phase.Phase{Name: name, Host: ih.Name, ForAll: name == firewall.Phase} // phases on other hosts connect to this one
	return phase.With(p, phase.Work[firewall.Change]{
		Read: func(ctx context.Context) (firewall.Change, error) { return read(ctx, k.Cluster, ih, h) },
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
