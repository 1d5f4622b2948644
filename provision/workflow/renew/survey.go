package renew

import (
	"cmp"
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// begin finds the certificates that are due and orders the masters.
func (r *renewal) begin(ctx context.Context) error {
	// A lost worker that is still alive is harmless: it just keeps its old certificate.
	if err := liveness.RequireDead(ctx, r.Session, notWorkers(r.Lost)); err != nil {
		return err
	}
	return r.survey(ctx)
}

func (r *renewal) survey(ctx context.Context) error {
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
	var err error
	r.hosts, err = session.Gather(ctx, r.Session, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) (hostRenewal, error) {
		all, unreadable, err := status.ReadCertificates(ctx, r.Session, ih, r.Within)
		if err != nil {
			return hostRenewal{}, err
		}
		n := r.selectDue(all)
		err = n.noteDamage(ctx, ih, h, unreadable)
		n.serves = err == nil && ih.Role == inventory.RoleControlPlane && gate.APIReady(r.Session, ih).Run(ctx) == nil
		return n, err
	})
	if err != nil {
		return err
	}
	if err := r.requireCASet(ctx); err != nil {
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

// requireCASet refuses if a reset has moved the CA set aside on all masters. Their certificates
// then look damaged, and nothing is left to sign new ones.
func (r *renewal) requireCASet(ctx context.Context) error {
	for _, f := range r.Admission().Findings {
		if f.State != gatekeeper.Reset {
			continue
		}
		if found, err := node.EnsureSecrets(r.Kit).Done(ctx); !found {
			return cmp.Or(err, f.Refusal)
		}
	}
	return nil
}
