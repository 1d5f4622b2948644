package renew

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// Target returns the cluster without the lost hosts, and those hosts. Connect the session for
// Workflow to that cluster. Lost hosts are only probed to confirm that they are off.
func Target(c *inventory.Cluster, lost []string) (*inventory.Cluster, []inventory.Host, error) {
	remaining := c
	for _, name := range lost {
		if _, there := c.HostByName(name); !there {
			return nil, nil, &failure.ConflictError{
				What: "the inventory has no host " + name + c.SuggestHost(name),
				Why:  "--lost names hosts that cannot be reached and stay off",
				Run:  "the same command without " + name + " in --lost",
			}
		}
		remaining = inventory.WithoutHost(remaining, name)
	}
	if len(remaining.ControlPlanes()) == 0 {
		return nil, nil, &failure.ConflictError{
			What: "no master is left",
			Why:  "certificates are signed with the CA set that masters hold",
			Run:  "power a master on; if all are permanently lost, restore to new hosts: ha-install restore NEW_INVENTORY --from BACKUP",
		}
	}
	return remaining, inventory.NotIn(remaining, c.Spec.Hosts), nil
}

// requireHosts requires every host of the session. Its error says how to skip lost ones.
func (o Options) requireHosts(s *session.Session) error {
	err := s.RequireAll()
	if away, ok := errors.AsType[*session.UnreachableError](err); ok {
		names := slices.Concat(inventory.HostNames(o.Lost), slices.Sorted(maps.Keys(s.Down())))
		away.Run = "power on hosts that are only off; to skip lost hosts: the same command with --lost " + strings.Join(names, ",")
	}
	return err
}

// decideFilesOnly decides whether the run must stop after renewing the files. If so, and nothing
// has expired, new files would not help and it refuses at once.
func (r *renewal) decideFilesOnly(v quorum.Verdict) error {
	left := len(r.Cluster.ControlPlanes())
	all := left + len(r.missing)
	n, limit := r.Admission().Note, r.Admission().Limit
	switch {
	case limit != nil && limit.State == gatekeeper.Restore && n == nil: // a marker or a note is damaged
		return limit.Refusal
	case n != nil:
		r.filesOnly = &filesOnlyRenewal{
			why:                limit.Refusal,
			next:               n.ResumeCommand(),
			restoreInterrupted: true,
		}
	case left < all/2+1:
		next := "ha-install recover --lost " + strings.Join(inventory.HostNames(notWorkers(r.Lost)), ",") + " INVENTORY, which makes the cluster anew of what is left"
		r.filesOnly = &filesOnlyRenewal{next: next, why: &quorum.Error{What: renewVerb, Verdict: v, Run: next,
			Reason: fmt.Sprintf("%d of %d masters are left, %d are a quorum", left, all, all/2+1)}}
	case all < controlplane.MinMastersToHarden && r.Outage() == nil:
		next := "run the command again that has asked for new certificates; else restart the static pods of each master: move /etc/kubernetes/manifests away, and back when they have ended"
		if all == 1 {
			next = "run the command again that has asked for new certificates; else ha-install certs renew --accept-outage INVENTORY"
		}
		r.filesOnly = &filesOnlyRenewal{next: next, refusal: controlplane.TooFewMasters("a renewal", all), why: &failure.ConflictError{
			What: "the certificates are new, but some processes have not loaded them",
			Why:  fmt.Sprintf("with only %d of three masters a restart causes an outage, so you must start it yourself", all),
			Run:  next,
		}}
	default:
		return nil
	}
	expired := r.hostsWhere(r.Cluster.Nodes(), func(n hostRenewal) bool { return n.anyExpired })
	if len(expired) == 0 || n != nil && n.NewHosts {
		return cmp.Or(r.filesOnly.refusal, r.filesOnly.why)
	}
	return nil
}

// mayRun decides where the gatekeeper limits a renewal. While the endpoint moves to the masters, the nodes that
// still use the old one reach only the API server of the VIP's holder, and its restart would cut them off.
func (r *renewal) mayRun() bool {
	if r.Admission().Limit.State != gatekeeper.EndpointChange {
		return r.cannotWait()
	}
	former := r.Cluster.Former()
	return r.cannotWait() || former == nil || former.Spec.LoadBalancer.Mode != inventory.BalancerDedicated || r.Cluster.Spec.LoadBalancer.Mode != inventory.BalancerMasters
}

// cannotWait reports whether a certificate has expired or is damaged. No other command would run then.
func (r *renewal) cannotWait() bool {
	return len(r.hostsWhere(r.Cluster.Nodes(), func(n hostRenewal) bool { return n.anyExpired || n.kubeletDamaged || len(n.damaged) > 0 })) > 0
}

func notWorkers(hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return ih.Role == inventory.RoleWorker })
}

// stopWithAdvice stops the run with an error that says how to bring the cluster back.
func (r *renewal) stopWithAdvice() phase.Phase {
	return phase.Phase{
		Name: "next",
		Do: func(ctx context.Context) error {
			phase.Tell(ctx, "the certificates are new; the cluster is not back yet")
			return r.filesOnly.why
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun,
			Name: "another command",
			Text: "this one ends here, with new certificates; then " + r.filesOnly.next,
		}),
	}
}

// votersHealthy requires every master that is not lost to be a healthy voter.
func (r *renewal) votersHealthy(title string, hash bool) phase.Check {
	want := quorum.Want{What: title, AllHealthy: true, Hash: hash, HashUpTo: etcd.LiveHashLimit, Missing: r.missing}
	return gate.QuorumWith(r.Session, want, r.Cluster.ControlPlanes()...)
}

// reportLost reports what remains to be done about the lost hosts.
func (r *renewal) reportLost() []phase.Stage {
	if len(r.Lost) == 0 {
		return nil
	}
	var nodes, balancers []string
	for _, ih := range r.Lost {
		if ih.Role == inventory.RoleLoadBalancer {
			balancers = append(balancers, ih.Name)
		} else {
			nodes = append(nodes, ih.Name)
		}
	}
	text := "A host that comes back has its old certificates: run ha-install certs renew INVENTORY again"
	if len(r.missing) > 0 {
		text += ", which also restarts etcd on the others"
	}
	if len(nodes) > 0 {
		text += ". For permanently lost hosts: ha-install remove --dead INVENTORY " + strings.Join(nodes, " ") + ", or ha-install replace --with NEWHOST INVENTORY HOST if you have a new master"
	}
	if len(balancers) > 0 {
		text += ". If a balancer is permanently lost (" + strings.Join(balancers, ", ") + "), remove it from the inventory, then ha-install apply INVENTORY"
	}
	return node.ReportMissing(inventory.HostNames(r.Lost), text)
}
