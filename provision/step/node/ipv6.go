package node

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

type ipv6LinksKey struct{ host string }

// fitToLinks adapts the files of a node with IPv6 to its interfaces. It asks each host once in a run.
func (k *Kit) fitToLinks(ctx context.Context, ih inventory.Host, h host.Reader, files []templates.File) ([]templates.File, error) {
	network := k.Cluster.Spec.Network
	if !network.HasIPv6() || len(files) == 0 {
		return files, nil
	}
	links, known := k.renderCache.Load(ipv6LinksKey{ih.Name})
	if !known {
		facts, err := hostfacts.Read(ctx, h, hostfacts.Question{EtcdDir: templates.EtcdDataDir})
		if err != nil {
			return nil, err
		}
		links, _ = k.renderCache.LoadOrStore(ipv6LinksKey{ih.Name}, templates.IPv6Links{MTU: facts.MTUs[facts.InterfaceOf(ih.IP())], Advertised: facts.Advertised})
	}
	return links.(templates.IPv6Links).Fit(network.CNI, files), nil
}
