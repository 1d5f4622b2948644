package maintain

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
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

// inTurns makes a verb of onMembers one that blocks each member in turn. That takes all members, and so
// also one that is out of service, as soon as it runs again.
func inTurns(w session.Workflow) session.Workflow {
	open := w.Open
	w.IncludesRunning = true
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := open(ctx, s)
		decide := job.Begin
		job.Begin = func(ctx context.Context) error {
			for _, ih := range s.Cluster.ControlPlanes() {
				if a, out := s.Admission().AbsenceOf(ih.Name); out && !a.Runs {
					return s.Admission().ShortOfMaster
				}
			}
			goOnWithoutDeadBalancers(ctx, s)
			return decide(ctx)
		}
		return job, err
	}
	return w
}

// onlyMembers lets a verb work without the masters that etcd does not list, as after a recovery. While etcd is
// full, none of them could join.
func onlyMembers(w session.Workflow) session.Workflow {
	open := w.Open
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		v := s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
		takesPart := func(ih inventory.Host) bool {
			m, _ := v.Find(0, layout.PeerURL(ih))
			return !isMaster(ih) || m.Role != quorum.NoRole
		}
		outside := slices.DeleteFunc(s.Cluster.ControlPlanes(), takesPart)
		if len(outside) == 0 || !v.State.HasQuorum() {
			return open(ctx, s)
		}
		members := s.Only(takesPart)
		job, err := open(ctx, members)
		job.Hosts = members
		return job, err
	}
	return w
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
