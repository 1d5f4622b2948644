package etcdops

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

type decision func(context.Context, *node.Kit) ([]phase.Stage, error)

func isMaster(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }

// onMembers is a verb that works on etcd alone. It installs nothing, so the inventory may name any version.
func onMembers(verb string, decide decision) session.Workflow {
	return session.Workflow{Verb: verb, Needs: isMaster, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		k := &node.Kit{Session: s}
		var stages []phase.Stage
		begin := func(ctx context.Context) (err error) {
			if err := k.Survey(ctx); err != nil {
				return err
			}
			if !k.Established {
				return &failure.ConflictError{
					What: "there is no running cluster on the hosts of the inventory",
					Why:  "no master is marked as part of it",
					Run:  "ha-install apply INVENTORY, which creates it",
				}
			}
			stages, err = decide(ctx, k)
			return err
		}
		return session.Job{Begin: begin, Stages: func() []phase.Stage { return stages }, Inputs: k.PlanInputs}, s.RequireAll()
	}}
}

// inTurns makes a verb of onMembers one that blocks each member in turn. That takes all masters of its session,
// and so also one that is out of service, as soon as it runs again.
func inTurns(w session.Workflow) session.Workflow {
	open := w.Open
	w.IncludesRunning = true
	w.Includes = func(ih inventory.Host) bool { return ih.Role == inventory.RoleLoadBalancer }
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := open(ctx, s)
		decide := job.Begin
		job.Begin = func(ctx context.Context) error {
			for _, ih := range s.Cluster.ControlPlanes() {
				if a, out := s.Admission().AbsenceOf(ih.Name); out && !a.Runs {
					return s.Admission().ShortOfMaster
				}
			}
			if err := useRunningBalancers(s); err != nil {
				return err
			}
			goOnWithoutDeadBalancers(ctx, s)
			goOnWithoutIdleBalancers(ctx, s)
			return decide(ctx)
		}
		return job, err
	}
	return w
}

// useRunningBalancers serves an inventory that is ahead of the cluster. Its migration cannot begin while etcd is full.
func useRunningBalancers(s *session.Session) error {
	found := s.Admission()
	if !found.Has(gatekeeper.OtherEndpoint) || found.Applied == nil || s.EndpointChange() != nil {
		return nil
	}
	running, err := found.Applied.Inventory.WithItsEndpoint(s.Cluster)
	if err == nil {
		s.Cluster = running
	}
	return err
}

// absences say who takes no part in a run.
type absences struct {
	masters []string // of the inventory, that have no healthy voter
	members bool     // etcd lists a member that is not a healthy voter
	// all also knows the hosts of those members, which the run's own client would report as ghosts.
	all *etcd.Members
}

// votes reports whether a master has a healthy voter in a cluster with quorum.
func votes(v quorum.Verdict, ih inventory.Host) bool {
	m, _ := v.Find(0, layout.PeerURL(ih))
	return v.State.HasQuorum() && m.Role == quorum.Voter && m.Healthy
}

// withoutAbsent lets a verb work with the masters that vote, as long as they are a quorum.
func withoutAbsent(verb func(absences) session.Workflow) session.Workflow {
	w := verb(absences{})
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		v := s.Etcd.ProbeSettled(ctx, etcd.Options{NoSpace: true})
		takesPart := func(ih inventory.Host) bool { return !isMaster(ih) || votes(v, ih) }
		absent := absences{
			masters: inventory.HostNames(slices.DeleteFunc(s.Cluster.ControlPlanes(), takesPart)),
			members: v.Healthy < v.Voters || v.Learners > 0,
			all:     s.Etcd,
		}
		if len(absent.masters) == 0 || !v.State.HasQuorum() {
			return verb(absences{}).Open(ctx, s)
		}
		if err := requireListed(v); err != nil {
			return session.Job{}, err
		}
		members := s.Only(takesPart)
		job, err := verb(absent).Open(ctx, members)
		job.Hosts, job.KeepsMasters = members, func() bool { return true }
		return job, err
	}
	return w
}

// requireListed refuses to take a member for absent that votes at an address which the inventory lacks.
func requireListed(v quorum.Verdict) error {
	for _, m := range v.Members {
		if m.Ghost && m.Role == quorum.Voter && m.Healthy {
			return &failure.ConflictError{
				What: fmt.Sprintf("etcd's member %s runs at %s, where the inventory has no master", m.Name, m.PeerURL),
				Why:  "its database would stay full, and raise the alarm again",
				Run:  applied.PrintCommand + " > current.yaml, and use that file; or list that master with this address",
			}
		}
	}
	return nil
}

// goOnWithoutDeadBalancers leaves out the balancers whose HAProxy does not run. They send
// no clients to a blocked member, and apply could not repair them while etcd takes no writes.
func goOnWithoutDeadBalancers(ctx context.Context, s *session.Session) {
	balancers := s.Remaining(inventory.DedicatedBalancers(s.Cluster.Balancers()))
	dead, _ := s.Where(ctx, balancers, func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) { // the steps report a host that fails
		active, err := system.UnitActive(ctx, h, "haproxy")
		return err == nil && !active, err
	})
	for _, name := range dead {
		phase.Tell(ctx, "warning: going on without "+name+", whose HAProxy does not run")
		s.GoOnWithout(name, "its HAProxy does not run")
	}
}

// goOnWithoutIdleBalancers leaves out those that are out of service, unless clients can reach them: an interrupted
// maintenance may have left keepalived running, and the last balancer is the first to get the VIP back.
func goOnWithoutIdleBalancers(ctx context.Context, s *session.Session) {
	balancers := s.Remaining(inventory.DedicatedBalancers(s.Cluster.Balancers()))
	idle, _ := s.Where(ctx, balancers, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) { // the steps report a host that fails
		if _, out := s.Admission().AbsenceOf(ih.Name); !out {
			return false, nil
		}
		active, err := system.UnitActive(ctx, h, "keepalived")
		return err == nil && !active, err
	})
	if len(idle) == len(balancers) {
		return
	}
	for _, name := range idle {
		s.GoOnWithout(name, "it is out of service")
	}
}
