package renew

import (
	"context"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/liveness"
	"github.com/ha-install/ha-install/provision/status"
)

// begin finds the certificates that are due and orders the masters.
func (r *renewal) begin(ctx context.Context) error {
	// A lost worker that is still alive is harmless: it just keeps its old certificate.
	if err := liveness.RequireDead(ctx, r.Session, notWorkers(r.Lost)); err != nil {
		return err
	}
	if err := r.FindStartingPoint(ctx); err != nil {
		return err
	}
	for _, ih := range r.Cluster.ControlPlanes() {
		if !r.Facts[ih.Name].Marker.Established {
			return &failure.ConflictError{
				What: ih.Name + " is not part of a running cluster yet",
				Why:  "there is nothing to renew on it",
				Run:  "ha-install apply INVENTORY, which creates its certificates; if the other hosts' certificates have expired, power it off and renew them with --lost " + ih.Name,
			}
		}
	}
	var mu sync.Mutex
	r.hosts = map[string]hostRenewal{}
	err := r.Each(ctx, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		all, unreadable, err := status.ReadCertificates(ctx, r.Session, ih, r.Within)
		if err != nil {
			return err
		}
		n := r.selectDue(all)
		if err := n.noteDamage(ctx, ih, h, unreadable); err != nil {
			return err
		}
		n.serves = ih.Role == inventory.RoleControlPlane && gate.APIReady(r.Session, ih).Run(ctx) == nil
		mu.Lock()
		defer mu.Unlock()
		r.hosts[ih.Name] = n
		return nil
	})
	if err != nil {
		return err
	}
	workers := r.hostsWhere(r.Cluster.Workers(), func(n hostRenewal) bool { return n.kubelet })
	if err := r.RequireTunnels(ctx, append(workers, r.Cluster.ControlPlanes()...)); err != nil {
		return err
	}
	v := r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	r.order = controlplane.Order(r.Cluster.ControlPlanes(), func(ih inventory.Host) controlplane.Standing {
		return controlplane.Standing{Down: !r.hosts[ih.Name].serves, Leads: controlplane.Leads(v, ih)}
	})
	return r.decideFilesOnly(v)
}
