package members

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
	"github.com/ha-install/ha-install/provision/apply"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// ReplaceOptions names the lost hosts and their replacements.
type ReplaceOptions struct {
	Lost []inventory.Host
	// With names the replacements: other inventory hosts, or the same hosts reinstalled or
	// without their data. If it is empty, the lost hosts are only removed.
	With []string
	// Backup says where to save the snapshot taken before any change.
	Backup snapshot.Options
}

// ReplaceTarget finds the lost masters and returns the desired cluster. Connect the session
// for Replace to that cluster. with names the replacements and defaults to lost. A lost
// host that does not return is left out, and only probed to confirm that it is dead.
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
			if !slices.Contains(inventory.HostNames(found), name) {
				return nil, name
			}
		}
		return found, ""
	}
	gone, missing := masters(lost)
	if missing != "" {
		return nil, ReplaceOptions{}, &failure.ConflictError{What: "the inventory has no master " + missing, Why: "replace identifies a lost master by the addresses in its inventory entry",
			Run: "leave its lines in the inventory until it has been replaced; for a worker, run ha-install remove INVENTORY HOST (with --dead if it is dead), then join a new one with apply"}
	}
	come, missing := masters(with)
	if missing != "" {
		all := strings.Join(lost, ", ")
		return nil, ReplaceOptions{}, &failure.ConflictError{What: "the inventory has no master " + missing, Why: "the replacement for " + all + " must be listed there as an additional master",
			Run: "add its lines with role control-plane, keep those of " + all + ", then the same command again"}
	}
	o := ReplaceOptions{Lost: gone, With: inventory.HostNames(come)}
	for _, name := range lost {
		if !o.reusesName(name) {
			c = inventory.WithoutHost(c, name)
		}
	}
	return c, o, nil
}

// reusesName reports whether a lost master is replaced under its own name.
func (o ReplaceOptions) reusesName(name string) bool { return slices.Contains(o.With, name) }

// verb returns the command that the operator ran.
func (o ReplaceOptions) verb() string {
	if len(o.With) == 0 {
		return "remove"
	}
	return "replace"
}

// lostNames lists the lost hosts, separated by commas.
func (o ReplaceOptions) lostNames() string { return strings.Join(inventory.HostNames(o.Lost), ", ") }

// lostHost is a lost host and its remaining state in the cluster.
type lostHost struct {
	inventory.Host
	member   quorum.Member // ID 0 when it has none
	node     bool          // its Node is in the API
	sameName bool          // it is replaced under its own name
	fenced   bool          // and it has no old cluster state
	etcdDown bool          // or it has a data directory but no running etcd
}

// replacement is one run of `ha-install replace` or `ha-install remove --dead`. It removes
// the lost hosts through the remaining ones, then joins the replacements as apply does.
type replacement struct {
	target *node.Kit // of the desired cluster
	ReplaceOptions
	remaining *node.Kit // the cluster's hosts that are not lost
	lost      []*lostHost
	resumed   bool                       // an earlier run started removing members
	noted     map[string]quorum.MemberID // their IDs by host; 0 if that run finished or used an older version
	ended     bool                       // that run finished
}

// Replace replaces permanently lost masters: dead from every vantage point, reinstalled,
// or without their data. It removes all lost members by ID, one at a time under the gate,
// before adding any: etcd rejects additions while a voter is down. It refuses if a dead
// master responds or there is no quorum. The session must reach all hosts of ReplaceTarget or
// RemoveDeadTarget. It resumes an interrupted run.
func Replace(o ReplaceOptions) session.Workflow {
	return session.Workflow{Verb: o.verb(), Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		r := &replacement{ReplaceOptions: o, target: &node.Kit{Session: s}}
		for _, ih := range o.Lost {
			r.lost = append(r.lost, &lostHost{Host: ih, sameName: o.reusesName(ih.Name)})
		}
		return session.Job{
			Begin:   r.begin,
			Stages:  r.removalStages,
			Then:    r.afterRemoval,
			Preview: r.previewAfterRemoval,
			Inputs:  func() (map[string]any, error) { return r.target.PlanInputs() }, // begin replaces target
		}, o.requireHosts(s)
	}}
}

// requireHosts requires a connection to every host of the desired cluster.
func (o ReplaceOptions) requireHosts(s *session.Session) error {
	for _, name := range o.With {
		var key *host.HostKeyError
		switch down := s.Down()[name]; {
		case down == nil:
		case errors.As(down, &key) && key.Changed():
			return &failure.ConflictError{What: "the host at the address of " + name + " presents another SSH host key than the known one", Why: key.Error(),
				Run: "if you reinstalled it: verify the fingerprint on its console, put the new key into hostKeys of " + name + " in the inventory (or replace the old key in known_hosts), then the same command again"}
		case slices.Contains(inventory.HostNames(o.Lost), name):
			return &failure.ConflictError{What: name + " cannot be reached, and no replacement is named", Why: down.Error(),
				Run: "reinstall it with the same name and addresses, then the same command again; or ha-install replace --with NEWHOST INVENTORY " + name + ", with NEWHOST added to the inventory as a master; or, if there is no other host, ha-install remove --dead INVENTORY " + name}
		}
	}
	return requireSurvivors(s, o.Lost, o.With)
}

// surveyTarget probes the hosts of the desired cluster. It opens the bundle only if a host
// is to join.
func (r *replacement) surveyTarget(ctx context.Context) (err error) {
	if len(r.With) == 0 { // nothing is installed, so mixed versions do not matter
		return r.target.Survey(ctx)
	}
	if r.target, err = node.Open(r.target.Session); err != nil {
		return err
	}
	return r.target.FindStartingPoint(ctx)
}

// begin probes the remaining hosts and refuses if a host is not lost.
func (r *replacement) begin(ctx context.Context) error {
	if err := r.surveyTarget(ctx); err != nil {
		return err
	}
	r.remaining = remainingHosts(r.target, inventory.HostNames(r.Lost), r.Lost...)
	if err := r.probeLost(ctx); err != nil {
		return err
	}
	for _, l := range r.lost {
		if err := r.requireLost(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// afterRemoval joins the replacements, or reconfigures the remaining hosts if there are none.
func (r *replacement) afterRemoval(ctx context.Context, run *phase.Runner) error {
	if len(r.With) == 0 {
		r.remaining.ExpectMembers(r.remaining.Cluster) // else every probe waits for hosts that are off
		return run.Run(ctx, r.reconfigureRemaining())
	}
	for _, name := range r.With {
		r.target.Session.ForgetClients(name)
	}
	if err := r.target.FindStartingPoint(ctx); err != nil {
		return err
	}
	return run.Run(ctx, append(apply.Stages(r.target, apply.Hooks{}), phase.One(r.recordEnd())))
}

// previewAfterRemoval shows each join as one step.
func (r *replacement) previewAfterRemoval(context.Context) ([]phase.Stage, error) {
	if len(r.With) == 0 {
		return r.reconfigureRemaining(), nil
	}
	return []phase.Stage{phase.InSequence(r.With, r.plannedJoin)}, nil
}

// flappingQuorumTimeout is how long a probe waits for an unstable quorum.
const flappingQuorumTimeout = 15 * time.Second

// noQuorumError explains that lost members cannot be removed without quorum.
func (o ReplaceOptions) noQuorumError(v quorum.Verdict, cause error) error {
	return &quorum.Error{What: o.verb() + " " + o.lostNames(), Reason: "a member can only be " + o.verb() + "d while the others hold quorum", Verdict: v, Err: cause,
		Run: "bring other masters back first; if they are permanently lost: ha-install recover INVENTORY"}
}

// probeLost looks up the lost hosts' members and Nodes through the remaining masters.
func (r *replacement) probeLost(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, flappingQuorumTimeout)
	defer cancel()
	var v quorum.Verdict
	if phase.Wait(waiting, phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		if now := r.remaining.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); ctx.Err() == nil || v.State == "" {
			v = now
		}
		if !v.State.HasQuorum() {
			return errors.New("no quorum")
		}
		return nil
	}}) != nil {
		return r.noQuorumError(v, nil)
	}
	client, err := r.remaining.AnyAPI(ctx)
	if err != nil {
		return err
	}
	noted, err := client.Noted(ctx, noteReplacing)
	if err != nil {
		return err
	}
	r.resumed, r.noted = r.parseNote(noted)
	r.ended = strings.HasSuffix(noted, noteEnded)
	for _, l := range r.lost {
		if m, ok := v.Find(0, layout.PeerURL(l.Host)); ok && m.Role != quorum.NoRole {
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

// requireLost rejects a replacement under the same name if that master has lost nothing.
func (r *replacement) requireLost(ctx context.Context, l *lostHost) error {
	if !l.sameName {
		return nil
	}
	h, err := r.target.Host(l.Name)
	if err != nil {
		return err
	}
	seen, err := h.Stat(ctx, layout.EtcdMemberDir)
	if err != nil {
		return err
	}
	if len(seen) == 0 {
		l.fenced = r.target.Facts[l.Name].Marker.Cluster != r.target.Cluster.Metadata.Name
		return nil
	}
	// An unhealthy voter is a new loss even if the note is unfinished: apply can finish a join
	// too, and does not update the note.
	joining := !r.ended && l.member.Role == quorum.Learner
	joins := r.resumed && l.member.ID != r.noted[l.Name] && (joining || l.member.Healthy)
	if l.member.ID == 0 || joins {
		l.member, l.node, l.fenced = quorum.Member{}, false, true // this state belongs to the join
		return nil
	}
	if l.etcdDown = !l.member.Healthy; l.etcdDown { // an etcd without data creates the directory, then exits
		return nil
	}
	return &failure.ConflictError{What: l.Name + " is not lost: it answers, and has its etcd data", Why: fmt.Sprintf("its member %s is %s", l.member.ID, l.member.State),
		Run: "nothing, if all is well; to rebuild it: ha-install remove INVENTORY " + l.Name + ", which moves its data aside, then apply to rejoin it"}
}

// removalStages returns the stages that run before any replacement joins.
func (r *replacement) removalStages() []phase.Stage {
	var dead, back, sick []*lostHost
	for _, l := range r.lost {
		switch {
		case l.sameName:
			back = append(back, l)
		case l.member.ID != 0 || l.node:
			dead = append(dead, l)
		}
		if l.etcdDown {
			sick = append(sick, l)
		}
	}
	ready := node.Preflight(r.target)
	if len(r.With) == 0 {
		ready = r.ready()
	}
	proofs := phase.InParallel(sick, r.confirmEtcdDown) // in parallel: each takes two minutes
	if len(dead) > 0 {
		proofs.Phases = append(proofs.Phases, r.confirmDead(dead))
	}
	return []phase.Stage{
		phase.One(ready),
		proofs,
		phase.One(r.snapshot()),
		phase.One(r.recordStart()),
		phase.InSequence(back, r.fence),
		phase.InSequence(r.lost, r.removeLost),
		phase.InSequence(r.lost, r.deleteNode),
	}
}
