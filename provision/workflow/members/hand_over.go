package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

// HandOverOptions names living hosts, and those that take their place. RemoveOptions.Host is not used.
type HandOverOptions struct {
	Old, With []string
	RemoveOptions
}

// loginPatience bounds what the question of Living adds to the replacement of a dead host.
const loginPatience = 5 * time.Second

// Living reports whether HandOver, and not Replace, is the way to replace these hosts. They must take a
// login and be this cluster's, or have just left it. A master with a sick member is not living: etcd accepts no
// newcomer beside it.
func Living(ctx context.Context, c *inventory.Cluster, baseDir string, dial session.Dial, o HandOverOptions) bool {
	old := *c
	old.Spec.Hosts = named(c, o.Old)
	if len(o.With) == 0 || len(old.Spec.Hosts) != len(o.Old) || len(named(&old, o.With)) > 0 {
		return false
	}
	s, end := connectBriefly(ctx, &old, baseDir, dial)
	defer end()
	ours, _ := s.Where(ctx, old.Spec.Hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) { // an error means no
		m, err := state.ReadMarker(ctx, h)
		return m.Cluster == c.Metadata.Name || m.RemovedFrom(c.Metadata.Name), err
	})
	if len(ours) < len(o.Old) {
		return false
	}
	voters := *c
	voters.Spec.Hosts = c.ControlPlanes()
	masters := session.Connect(ctx, &voters, baseDir, dial)
	defer func() { _ = masters.Close() }()
	v := masters.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true})
	return v.State.HasQuorum() && !slices.ContainsFunc(v.Members, func(m quorum.Member) bool {
		return slices.Contains(o.Old, m.Name) && m.Role == quorum.Voter && !m.Healthy
	})
}

func named(c *inventory.Cluster, names []string) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool { return !slices.Contains(names, ih.Name) })
}

// handOver is one run of HandOver.
type handOver struct {
	*node.Kit
	HandOverOptions
	removals []*removal // as the run found them
}

// HandOver joins the new hosts as apply does, and then removes the old ones as remove does. So the cluster can
// lose as many masters as before, throughout.
func HandOver(o HandOverOptions) session.Workflow {
	o.DrainTimeout = cmp.Or(o.DrainTimeout, cordon.DefaultDrainTimeout)
	return session.Workflow{Verb: "replace", Open: func(ctx context.Context, s *session.Session) (_ session.Job, err error) {
		h := &handOver{HandOverOptions: o}
		if err := cmp.Or(o.requireSuccessors(s), requireSurvivors(s, nil, o.With)); err != nil {
			return session.Job{}, err
		}
		h.Kit, err = node.Open(ctx, s)
		old := named(s.Cluster, o.Old)
		return session.Job{
			Without: old, KeepsMasters: onlyWorkers(old), Begin: h.begin, Stages: h.rehearse, Then: h.run, Preview: h.preview,
			Inputs: func() (map[string]any, error) { return h.PlanInputs() },
		}, err
	}}
}

func (o HandOverOptions) requireSuccessors(s *session.Session) error {
	surplus := map[inventory.Role]int{}
	for _, name := range o.With {
		ih, listed := s.Cluster.HostByName(name)
		if surplus[ih.Role]++; !listed {
			return &failure.ConflictError{What: "the inventory has no host " + name + s.Cluster.SuggestHost(name), Why: "it must list both the old and the new host", Run: "add its lines, then the same command again"}
		}
	}
	for _, name := range o.Old {
		ih, err := FindRemovable(s.Cluster, name)
		switch surplus[ih.Role]--; {
		case err != nil:
			return err
		case s.LeftOut()[name] != nil:
			return &failure.ConflictError{What: name + " is out of service", Why: "it has no work to hand over", Run: "ha-install remove INVENTORY " + name + ", delete its lines, and join the new host with apply"}
		case surplus[ih.Role] < 0:
			return &failure.ConflictError{
				What: fmt.Sprintf("--with has no %s for %s", ih.Role, name), Why: "a living host is replaced by one of the same role",
				Run: "name one; or, to go on without it: ha-install remove INVENTORY " + name,
			}
		}
	}
	return nil
}

// removal returns that of the i-th old host, in a cluster without the hosts that are gone.
func (h *handOver) removal(ctx context.Context, i int, gone []string) (*removal, error) {
	s := h.Only(func(ih inventory.Host) bool { return !slices.Contains(gone, ih.Name) })
	r := &removal{current: &node.Kit{Session: s}, RemoveOptions: h.RemoveOptions}
	r.Host = h.Old[i]
	return r, r.begin(ctx)
}

func (h *handOver) begin(ctx context.Context) error {
	for i := range h.Old {
		r, err := h.removal(ctx, i, nil)
		if err != nil {
			return err
		}
		h.removals = append(h.removals, r)
	}
	if err := h.FindStartingPoint(ctx); err != nil {
		return err
	}
	return node.RequireAgreement(ctx, h.Kit)
}

// rehearse finds what would stop a drain, such as a local volume, before any host joins.
func (h *handOver) rehearse() []phase.Stage {
	work := rehearse.Work{Drainer: h.removals[0].drainer, ForGood: true}
	for _, r := range h.removals {
		if r.drains {
			work.Drains = append(work.Drains, r.Host)
		}
	}
	return []phase.Stage{phase.One(rehearse.Phase(h.Session, work))}
}

// gone returns the old hosts that an earlier run has begun to take apart. apply's steps would join them again.
func (h *handOver) gone() (names []string) {
	for _, r := range h.removals {
		if master := r.leaving.Role == inventory.RoleControlPlane; master && r.member.ID == 0 || !master && !r.drains {
			names = append(names, r.Host)
		}
	}
	return names
}

// join has no work once a removal has begun after it. Its proofs would stumble over the half-removed host.
func (h *handOver) join(ctx context.Context, run *phase.Runner) error {
	gone := h.gone()
	if _, bare := h.SplitByInService(named(h.Cluster, h.With)); len(gone) > 0 && len(bare) == 0 {
		return nil
	}
	k := &node.Kit{Session: h.Only(func(ih inventory.Host) bool { return !slices.Contains(gone, ih.Name) }), Bundle: h.Bundle}
	join, err := apply.AfterRepair(ctx, k)
	if err != nil {
		return err
	}
	return run.Run(ctx, join)
}

func (h *handOver) run(ctx context.Context, run *phase.Runner) error {
	gone, err := h.gone(), h.join(ctx, run)
	for i := 0; i < len(h.Old) && err == nil; i++ {
		var r *removal
		others := slices.DeleteFunc(slices.Concat(gone, h.Old[:i]), func(name string) bool { return name == h.Old[i] })
		if r, err = h.removal(ctx, i, others); err == nil {
			err = run.Run(ctx, r.stages())
		}
	}
	return err
}

// preview shows each join and each removal as one step.
func (h *handOver) preview(context.Context) ([]phase.Stage, error) {
	step := func(name, host string, done bool, text string) phase.Phase {
		return phase.Phase{
			Name: name, Host: host, Explain: phase.Explains(phase.Change{Kind: phase.ChangeMembership, Name: host, New: name == "join", Text: text}),
			Done: func(context.Context) (bool, error) { return done, nil },
			Do:   func(context.Context) error { return session.ErrReadOnly },
		}
	}
	_, bare := h.SplitByInService(h.Remaining(h.Cluster.Nodes()))
	return []phase.Stage{
		phase.InSequence(bare, func(ih inventory.Host) phase.Phase {
			return step("join", ih.Name, slices.Contains(h.Old, ih.Name), "joins first, by all phases of apply")
		}),
		phase.InSequence(h.removals, func(r *removal) phase.Phase {
			return step("remove", r.Host, !r.owned, "is then drained, removed and cleaned, by all phases of remove")
		}),
	}, nil
}
