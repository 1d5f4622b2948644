package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// RenewTarget returns the cluster without the lost hosts, and those hosts. Connect the
// Site for Renew to that cluster. Lost hosts are only probed to confirm that they are off.
func RenewTarget(c *inventory.Cluster, lost []string) (*inventory.Cluster, []inventory.Host, error) {
	less := c
	for _, name := range lost {
		if _, there := c.HostByName(name); !there {
			return nil, nil, &ConflictError{What: "the inventory has no host " + name + c.SuggestHost(name), Why: "--lost names hosts that cannot be reached and stay off", Run: "the same command without " + name + " in --lost"}
		}
		less = withoutHost(less, name)
	}
	if len(less.ControlPlanes()) == 0 {
		return nil, nil, &ConflictError{What: "no master is left", Why: "certificates are signed with the CA set that masters hold",
			Run: "power a master on; if all are permanently lost, restore to new hosts: ha-install restore NEW_INVENTORY --from BACKUP"}
	}
	return less, notIn(less, c.Spec.Hosts), nil
}

// reachable requires every host of the session. Its error says how to skip lost ones.
func (o RenewOptions) reachable(s *Site) error {
	err := s.RequireAll()
	var away *UnreachableError
	if errors.As(err, &away) {
		names := slices.Concat(namesOf(o.Lost), slices.Sorted(maps.Keys(s.Down())))
		away.Run = "power on hosts that are only off; to skip lost hosts: the same command with --lost " + strings.Join(names, ",")
	}
	return err
}

// shortRenewal describes a renewal that stops after renewing the files.
type shortRenewal struct {
	why      error  // for the operator
	refusal  error  // returned if nothing has expired; defaults to why
	next     string // the command that brings the cluster back
	halfDone bool   // the cause is an interrupted restore
}

// decideEnd decides whether the run must stop after renewing the files. If so, and nothing
// has expired, new files would not help and it refuses at once.
func (r *renewal) decideEnd(ctx context.Context, v etcd.Verdict) error {
	seen, err := r.restoreNotes(ctx)
	if err != nil {
		return err
	}
	if err := givenUp(r.Cluster, seen); err != nil {
		return err
	}
	left := len(r.Cluster.ControlPlanes())
	all := left + len(r.missing)
	n, on := begunOn(seen)
	switch {
	case n != nil:
		r.ends = &shortRenewal{why: halfDone(*n, strings.Join(on, ", ")), next: n.goOn(), halfDone: true}
	case left < all/2+1:
		next := "ha-install recover --lost " + strings.Join(namesOf(notWorkers(r.Lost)), ",") + " INVENTORY, which makes the cluster anew of what is left"
		r.ends = &shortRenewal{next: next, why: &etcd.QuorumError{What: renewVerb, Verdict: v, Run: next,
			Reason: fmt.Sprintf("%d of %d masters are left, %d are a quorum", left, all, all/2+1)}}
	case all < hardenFrom:
		next := "run the command again that has asked for new certificates; else restart the static pods of each master: move /etc/kubernetes/manifests away, and back when they have ended"
		r.ends = &shortRenewal{next: next, refusal: tooFew(all), why: &ConflictError{
			What: "the certificates are new, but some processes have not loaded them",
			Why:  fmt.Sprintf("with only %d of three masters a restart causes an outage, so you must start it yourself", all),
			Run:  next,
		}}
	default:
		return nil
	}
	lapsed := r.those(r.Cluster.Nodes(), func(n hostRenewal) bool { return n.lapsed })
	if len(lapsed) == 0 || n != nil && n.Onto {
		return cmp.Or(r.ends.refusal, r.ends.why)
	}
	return nil
}

// tooFew refuses a renewal that would cause an outage.
func tooFew(masters int) error {
	return &ConflictError{
		What: fmt.Sprintf("a renewal without an outage needs three masters or more, the cluster has %d", masters),
		Why:  "while one master is restarted the others have to hold quorum and answer",
		Run:  "add masters to the inventory and run ha-install apply INVENTORY first; or `kubeadm certs renew all` on the master, and restart its static pods",
	}
}

func notWorkers(hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return ih.Role == inventory.RoleWorker })
}

// end stops the run with an error that says how to bring the cluster back.
func (r *renewal) end() phase.Phase {
	return phase.Phase{
		Name: "next",
		Do: func(ctx context.Context) error {
			phase.Tell(ctx, "the certificates are new; the cluster is not back yet")
			return r.ends.why
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "another command", Text: "this one ends here, with new certificates; then " + r.ends.next}}, nil
		},
	}
}

// votes requires every master that is not lost to be a healthy voter.
func (r *renewal) votes(title string, hash bool) phase.Check {
	return r.quorumWith(etcd.Want{What: title, AllHealthy: true, Hash: hash, Missing: r.missing}, r.Cluster.ControlPlanes()...)
}

// othersServe requires the other remaining masters to serve while one API server is down.
// That master's etcd keeps running.
func (r *renewal) othersServe(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the masters other than " + ih.Name + " to serve", Run: func(ctx context.Context) error {
		if err := r.votes("before "+ih.Name, false).Run(ctx); err != nil {
			return err
		}
		for _, other := range r.Cluster.ControlPlanes() {
			if other.Name == ih.Name {
				continue
			}
			if err := phase.Wait(ctx, r.columnRuns(other)); err != nil {
				return err
			}
		}
		return nil
	}}
}

// leaveToOthers stops new connections to a master. It does not wait for lost hosts.
func (r *renewal) leaveToOthers(ctx context.Context, ih inventory.Host) error {
	return r.leaveBalancers(ctx, ih, namesOf(r.Lost)...)
}

// left reports what remains to be done about the lost hosts.
func (r *renewal) left() []phase.Stage {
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
	return absent(namesOf(r.Lost), text)
}
