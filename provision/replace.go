package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
)

// ReplaceOptions say which hosts are lost, and what comes in their place.
type ReplaceOptions struct {
	Lost []inventory.Host
	// With names the hosts that come in their place: other ones of the inventory
	// or, under their own names, the same ones, installed anew or without their
	// data. With none the lost ones are taken out, and that is all.
	With []string
	// Backup is where the snapshot from before goes.
	Backup BackupOptions
}

// ReplaceTarget finds the lost masters in an inventory and returns the cluster as
// it is to be, to which the Site for Replace is connected. with names the hosts
// that come in their place; none stands for the lost ones' own names. Who does not
// come back is in the cluster no more: it is never asked anything but whether it
// is dead.
func ReplaceTarget(c *inventory.Cluster, lost, with []string) (*inventory.Cluster, ReplaceOptions, error) {
	if len(with) == 0 {
		with = lost
	}
	masters := func(names []string) ([]inventory.Host, string) {
		var found []inventory.Host // in the inventory's order, whatever the order of the names
		for _, ih := range c.ControlPlanes() {
			if slices.Contains(names, ih.Name) {
				found = append(found, ih)
			}
		}
		for _, name := range names {
			if !slices.Contains(namesOf(found), name) {
				return nil, name
			}
		}
		return found, ""
	}
	gone, missing := masters(lost)
	if missing != "" {
		return nil, ReplaceOptions{}, &ConflictError{What: "the inventory has no master " + missing, Why: "a lost master is told by its addresses, which are in its lines",
			Run: "leave its lines in the inventory until it has been replaced; a worker is taken out by ha-install remove INVENTORY HOST, with --dead where it is dead, and another one joins by apply"}
	}
	come, missing := masters(with)
	if missing != "" {
		all := strings.Join(lost, ", ")
		return nil, ReplaceOptions{}, &ConflictError{What: "the inventory has no master " + missing, Why: "what comes in the place of " + all + " has to be described there, as one more master",
			Run: "add its lines with role control-plane, leave those of " + all + ", then the same command again"}
	}
	o := ReplaceOptions{Lost: gone, With: namesOf(come)}
	for _, name := range lost {
		if !o.comesBack(name) {
			c = withoutHost(c, name)
		}
	}
	return c, o, nil
}

// comesBack says that a lost master comes under its own name.
func (o ReplaceOptions) comesBack(name string) bool { return slices.Contains(o.With, name) }

// verb is what the operator has asked for.
func (o ReplaceOptions) verb() string {
	if len(o.With) == 0 {
		return "remove"
	}
	return "replace"
}

// names are those of all that are lost.
func (o ReplaceOptions) names() string { return strings.Join(namesOf(o.Lost), ", ") }

// lostHost is one that is lost, and what the cluster still has of it.
type lostHost struct {
	inventory.Host
	member etcd.Member // ID 0 when it has none
	node   bool        // its Node is in the API
	back   bool        // it comes under its own name
	fenced bool        // and nothing of the cluster is on it
	sick   bool        // or there is a data directory on it, and no etcd that runs
}

// replacement is one run of `ha-install replace`, or of `ha-install remove --dead`:
// what the lost hosts have left is removed through those that stay, then the
// others join as in an apply.
type replacement struct {
	*apply // of the cluster as it is to be
	ReplaceOptions
	kept  *apply // the masters and other hosts that are part of the cluster and were not lost
	lost  []*lostHost
	begun bool                     // an earlier run has begun to remove members
	noted map[string]etcd.MemberID // which, by host; 0 when it has ended, or was made by an older version
	ended bool                     // that run came to its end
	done  func()
}

// Replace puts hosts in the place of masters that are lost for good: dead as
// seen from everywhere, or, under their own names, installed anew or without
// their data. All members of lost ones are removed by their IDs, one at a time
// under the gate, before another one is added: etcd adds none while a voter is
// away. It is refused when a master that is said to be dead is seen by anybody, or
// when quorum is not there. s is connected to the hosts of ReplaceTarget, or of
// RemoveDeadTarget, and needs all of them. A run that broke off is gone on with.
func Replace(ctx context.Context, s *Site, o ReplaceOptions, agreed *Plan, run *phase.Runner) error {
	if err := o.reachable(s); err != nil {
		return err
	}
	return s.operate(ctx, o.verb(), run, func(ctx context.Context) error {
		if err := s.finishSteps(ctx, run); err != nil {
			return err
		}
		r, err := newReplacement(ctx, s, o)
		if err != nil {
			return err
		}
		defer r.close()
		if agreed != nil {
			now, err := planReplace(ctx, s, o, phase.Planner{SkipGates: true})
			if err != nil {
				return err
			}
			if err := agreed.Moved(now); err != nil {
				return err
			}
		}
		if err := run.Run(ctx, r.removal()); err != nil {
			return err
		}
		if len(o.With) == 0 {
			r.kept.onlyOwnMembers()
			return run.Run(ctx, r.forgetting())
		}
		for _, name := range o.With { // what was known of a host that was cleaned is not so any more
			s.forget(name)
		}
		if err := r.findFirst(ctx); err != nil {
			return err
		}
		return run.Run(ctx, append(r.stages(), phase.One(r.end())))
	})
}

// PlanReplace says what Replace would do, as MakePlan does of Apply; how the
// other hosts join is told in one step each.
func PlanReplace(ctx context.Context, s *Site, o ReplaceOptions, tell func(string)) (Plan, error) {
	return planReplace(ctx, s, o, phase.Planner{Tell: tell})
}

func planReplace(ctx context.Context, s *Site, o ReplaceOptions, planner phase.Planner) (Plan, error) {
	if err := o.reachable(s); err != nil {
		return Plan{}, err
	}
	view, done := s.view()
	defer done()
	r, err := newReplacement(ctx, view, o)
	if err != nil {
		return Plan{}, err
	}
	defer r.close()
	if len(o.With) == 0 {
		return r.plan(ctx, planner, append(r.removal(), r.forgetting()...))
	}
	return r.plan(ctx, planner, append(r.removal(), phase.InTurn(o.With, r.joinAsPlanned)))
}

// reachable wants a connection to every host of the cluster as it is to be.
func (o ReplaceOptions) reachable(s *Site) error {
	for _, name := range o.With {
		var key *host.HostKeyError
		switch down := s.Down()[name]; {
		case down == nil:
		case errors.As(down, &key) && key.Changed():
			return &ConflictError{What: "the host at the address of " + name + " shows another SSH host key than the one that is known", Why: key.Error(),
				Run: "if you have installed it anew: compare the fingerprint on its console, put the new key into hostKeys of " + name + " in the inventory (or into known_hosts, for the old one), then the same command again"}
		case slices.Contains(namesOf(o.Lost), name):
			return &ConflictError{What: name + " cannot be reached, and no other host is named for its place", Why: down.Error(),
				Run: "install it anew under its name and addresses, then the same command again; or ha-install replace --with NEWHOST INVENTORY " + name + ", with NEWHOST in the inventory as one more master; or, where there is no other host, ha-install remove --dead INVENTORY " + name}
		}
	}
	return s.requireLiving(o.Lost, o.With)
}

// forget drops what is kept of a host that was made anew.
func (s *Site) forget(name string) {
	s.members.Forget(name)
	s.mu.Lock()
	delete(s.apis, name)
	s.mu.Unlock()
}

func (r *replacement) close() {
	r.done()
	r.apply.close()
}

// newReplacement looks at what the lost hosts have left, and refuses what is no
// loss. It is closed by its caller.
func newReplacement(ctx context.Context, s *Site, o ReplaceOptions) (_ *replacement, err error) {
	r := &replacement{ReplaceOptions: o, apply: &apply{Site: s}, done: func() {}}
	for _, ih := range o.Lost {
		r.lost = append(r.lost, &lostHost{Host: ih, back: o.comesBack(ih.Name)})
	}
	if len(o.With) > 0 {
		if r.apply, err = newApply(s); err != nil {
			return nil, err
		}
	}
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	if err := r.begin(ctx); err != nil {
		return nil, err
	}
	site, done := s.without(func(h inventory.Host) bool {
		return slices.Contains(namesOf(o.Lost), h.Name) || r.facts[h.Name].marker.Cluster != s.Cluster.Metadata.Name
	}, o.Lost...)
	r.kept, r.done = &apply{Site: site, facts: r.facts, beginning: r.beginning}, done
	if err := r.seeLosses(ctx); err != nil {
		return nil, err
	}
	for _, l := range r.lost {
		if err := r.isLoss(ctx, l); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// begin reads what is on the hosts. Where nobody joins, an upgrade that is half
// done is no obstacle: it waits for the dead to be out.
func (r *replacement) begin(ctx context.Context) (err error) {
	if len(r.With) > 0 {
		return r.findFirst(ctx)
	}
	if r.facts, err = r.survey(ctx); err != nil {
		return err
	}
	r.beginning, err = decideBeginning(r.Cluster, r.facts)
	return err
}

// lossBudget is how long a look waits for a quorum that comes and goes.
const lossBudget = 15 * time.Second

// withoutQuorum is why nothing can be done for the lost ones.
func (o ReplaceOptions) withoutQuorum(v etcd.Verdict, cause error) error {
	return &etcd.QuorumError{What: o.verb() + " " + o.names(), Reason: "a member can only be " + o.verb() + "d while the others hold quorum", Verdict: v, Err: cause,
		Run: "bring other masters back first; when they are lost for good that is a recovery: ha-install recover INVENTORY"}
}

// seeLosses asks the masters that stay what they have of the lost ones.
func (r *replacement) seeLosses(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, lossBudget)
	defer cancel()
	var v etcd.Verdict
	if phase.Wait(waiting, phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		if now := r.kept.members.Look(ctx, etcd.Options{ReadOnly: true}); ctx.Err() == nil || v.State == "" {
			v = now
		}
		if !v.State.HasQuorum() {
			return errors.New("no quorum")
		}
		return nil
	}}) != nil {
		return r.withoutQuorum(v, nil)
	}
	client, err := r.kept.anyAPI(ctx)
	if err != nil {
		return err
	}
	noted, err := client.Noted(ctx, noteReplacing)
	if err != nil {
		return err
	}
	r.begun, r.noted = r.heard(noted)
	r.ended = strings.HasSuffix(noted, noteEnded)
	for _, l := range r.lost {
		if m, ok := v.Find(0, peerURL(l.Host)); ok && m.Role != etcd.NoRole {
			l.member = m
		}
		_, err := client.CoreV1().Nodes().Get(ctx, l.Name, metav1.GetOptions{})
		l.node = err == nil
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// isLoss refuses a host under a lost master's name that has not lost anything.
func (r *replacement) isLoss(ctx context.Context, l *lostHost) error {
	if !l.back {
		return nil
	}
	h, err := r.host(l.Name)
	if err != nil {
		return err
	}
	seen, err := h.Stat(ctx, etcdMember)
	if err != nil {
		return err
	}
	if len(seen) == 0 {
		l.fenced = r.facts[l.Name].marker.Cluster != r.Cluster.Metadata.Name
		return nil
	}
	// A sick one is another loss once it votes, whoever has finished its join: apply
	// does, too, and says so nowhere.
	joining := !r.ended && l.member.Role == etcd.Learner
	joins := r.begun && l.member.ID != r.noted[l.Name] && (joining || l.member.Healthy)
	if l.member.ID == 0 || joins {
		l.member, l.node, l.fenced = etcd.Member{}, false, true // what is there is of the join
		return nil
	}
	if l.sick = !l.member.Healthy; l.sick { // an etcd that finds no data makes a directory, and dies
		return nil
	}
	return &ConflictError{What: l.Name + " is not lost: it answers, and has its etcd data", Why: fmt.Sprintf("its member %s is %s", l.member.ID, l.member.State),
		Run: "nothing, if all is well; to make it anew, ha-install remove INVENTORY " + l.Name + ", which moves its data aside, and apply, which joins it again"}
}

// removal is all that happens before another host joins.
func (r *replacement) removal() []phase.Stage {
	var dead, back, sick []*lostHost
	for _, l := range r.lost {
		switch {
		case l.back:
			back = append(back, l)
		case l.member.ID != 0 || l.node:
			dead = append(dead, l)
		}
		if l.sick {
			sick = append(sick, l)
		}
	}
	stages := []phase.Stage{phase.One(r.preflight())}
	if len(r.With) == 0 {
		stages = []phase.Stage{phase.One(r.ready())}
	}
	proofs := phase.AtOnce(sick, r.proveSick) // each takes its two minutes
	if len(dead) > 0 {
		proofs.Phases = append(proofs.Phases, r.proveDead(dead))
	}
	return append(stages, proofs,
		phase.One(r.snapshot()),
		phase.One(r.remember()),
		phase.InTurn(back, r.fence),
		phase.InTurn(r.lost, r.removeLost),
		phase.InTurn(r.lost, r.deleteNode))
}
