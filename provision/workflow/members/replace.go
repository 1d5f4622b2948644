package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/templates/timing"
)

// Replace replaces permanently lost masters: dead from every vantage point, reinstalled,
// or without their data. It removes all lost members by ID, one at a time under the gate,
// before adding any: etcd rejects additions while a voter is down. It refuses if a dead
// master responds or there is no quorum. The session must reach all hosts of ReplaceTarget or
// RemoveDeadTarget. It resumes an interrupted run. It finishes without other workers that fail, and names
// them in its error.
func Replace(o ReplaceOptions) session.Workflow {
	bystander := func(ih inventory.Host) bool { return spare.Worker(ih) && !slices.Contains(o.With, ih.Name) }
	return session.Workflow{Verb: o.verb(), CanSpare: bystander, Includes: func(ih inventory.Host) bool {
		return o.reusesName(ih.Name) && slices.Contains(inventory.HostNames(o.Lost), ih.Name)
	}, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		r := &replacement{ReplaceOptions: o, target: &node.Kit{Session: s}}
		for _, ih := range o.Lost {
			r.lost = append(r.lost, &lostHost{Host: ih, known: ih, sameName: o.reusesName(ih.Name)})
		}
		return session.Job{
			Without:      inventory.NotIn(s.Cluster, o.Lost),
			Begin:        r.begin,
			Safe:         func() bool { return true }, // apply.AfterRepair keeps to the limit
			KeepsMasters: onlyWorkers(o.Lost),
			Stages:       r.removalStages,
			Then:         r.afterRemoval,
			Preview:      r.previewAfterRemoval,
			Inputs:       func() (map[string]any, error) { return r.target.PlanInputs() }, // begin replaces target
		}, o.requireHosts(s)
	}}
}

// surveyTarget probes the hosts of the desired cluster. It opens the bundle only if a host
// is to join.
func (r *replacement) surveyTarget(ctx context.Context) (err error) {
	if len(r.With) == 0 { // nothing is installed, so mixed versions do not matter
		return r.target.Survey(ctx)
	}
	if r.target, err = node.Open(ctx, r.target.Session); err != nil {
		return err
	}
	if err := r.target.FindStartingPoint(ctx); err != nil {
		return err
	}
	// Otherwise only the join would refuse, after the removal.
	if err := node.RequireAgreement(ctx, r.target); err != nil {
		return err
	}
	return safeguard.BeforeApply(ctx, r.target.Session)
}

// begin probes the remaining hosts and refuses if a host is not lost.
func (r *replacement) begin(ctx context.Context) error {
	if err := r.surveyTarget(ctx); err != nil {
		return err
	}
	if err := r.findMoved(ctx); err != nil {
		return err
	}
	r.remaining = remainingHosts(r.target, inventory.HostNames(r.Lost), r.knownHosts()...)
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
	join, err := apply.AfterRepair(ctx, r.target)
	if err != nil {
		return err
	}
	return spare.RunApply(ctx, r.target.Session, run, append(join, phase.One(r.recordEnd())))
}

// previewAfterRemoval shows each join as one step.
func (r *replacement) previewAfterRemoval(context.Context) ([]phase.Stage, error) {
	if len(r.With) == 0 {
		return r.reconfigureRemaining(), nil
	}
	return []phase.Stage{phase.InSequence(r.With, r.plannedJoin)}, nil
}

// probeLost looks up the lost hosts' members and Nodes through the remaining masters.
func (r *replacement) probeLost(ctx context.Context) error {
	waiting, cancel := timing.WithTimeout(ctx, liveness.FlappingQuorumTimeout, timing.SurveyTrips)
	defer cancel()
	var v quorum.Verdict
	if phase.Wait(waiting, phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		if now := r.remaining.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); ctx.Err() == nil || v.State == "" {
			v = now
		}
		outvoted := false
		if v.State == quorum.Split || v.State == quorum.Unknown {
			v, outvoted = r.findForeign(ctx, v)
		}
		if !v.State.HasQuorum() && !outvoted {
			return errors.New("no quorum")
		}
		return nil
	}}) != nil {
		return cmp.Or(r.remaining.RequireTunnels(ctx, r.remaining.Cluster.ControlPlanes()), r.noQuorumError(v, nil))
	}
	r.findUncleaned(v)
	noted, err := session.FromAPI(r.remaining.Session, readNote)(ctx)
	if err != nil {
		return err
	}
	r.resumed, r.noted = r.parseNote(noted)
	r.ended = strings.HasSuffix(noted, noteEnded)
	for _, l := range slices.Concat(r.lost, r.uncleaned) {
		if m, ok := v.Find(0, layout.PeerURL(l.known)); ok && m.Role != quorum.NoRole {
			l.member = m
		}
		if l.node, err = session.HasNode(ctx, r.remaining.Session, l.Name); err != nil {
			return err
		}
	}
	return nil
}

// findUncleaned finds the masters that an interrupted removal has left without a member. They cannot join as
// they are, and remove would need the lost hosts.
func (r *replacement) findUncleaned(v quorum.Verdict) {
	leaving := inventory.HostNames(r.Lost)
	for _, ih := range r.remaining.Cluster.ControlPlanes() {
		member := slices.ContainsFunc(v.Members, func(m quorum.Member) bool {
			return m.Role != quorum.NoRole && (m.Name == ih.Name || m.PeerURL == layout.PeerURL(ih))
		})
		if len(r.With) > 0 && !member && r.target.Facts[ih.Name].Marker.Established {
			r.uncleaned, leaving = append(r.uncleaned, &lostHost{Host: ih, known: ih, sameName: true}), append(leaving, ih.Name)
		}
	}
	if len(r.uncleaned) > 0 {
		r.remaining = remainingHosts(r.target, leaving, r.knownHosts()...)
	}
}

// requireLost rejects a replacement under the same name if that master has lost nothing.
func (r *replacement) requireLost(ctx context.Context, l *lostHost) error {
	if !l.sameName || l.foreign {
		return nil
	}
	seen, err := r.target.On(l.Name).Stat(ctx, layout.EtcdMemberDir)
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
	if l.moved() && !l.member.Healthy { // waiting cannot bring it back
		return nil
	}
	if l.etcdDown = !l.member.Healthy; l.etcdDown { // an etcd without data creates the directory, then exits
		return nil
	}
	return &failure.ConflictError{
		What: l.Name + " is not lost: it answers, and has its etcd data",
		Why:  fmt.Sprintf("its member %s is %s", l.member.ID, l.member.State),
		Run: "nothing, if all is well; to rebuild it: ha-install remove INVENTORY " + l.Name +
			", then apply to rejoin it",
	}
}

// removalStages returns the stages that run before any replacement joins.
func (r *replacement) removalStages() []phase.Stage {
	var dead, back, sick, foreign []*lostHost
	for _, l := range r.lost {
		switch {
		case l.unproven:
			back, dead = append(back, l), append(dead, l)
		case l.sameName:
			back = append(back, l)
		case l.member.ID != 0 || l.node:
			dead = append(dead, l)
		}
		if l.etcdDown {
			sick = append(sick, l)
		}
		if l.foreign {
			foreign = append(foreign, l)
		}
	}
	ready := node.Preflight(r.target, preflight.Options{Balancers: true, Replaced: inventory.HostNames(r.Lost)})
	if len(r.With) == 0 {
		ready = r.ready()
	}
	proofs := phase.List{phase.InParallel(sick, r.confirmEtcdDown)}.StepWhen(len(dead) > 0, r.confirmDead(dead))
	return phase.List{}.
		AppendNonEmpty(phase.InParallel(foreign, r.stopForeign)).
		Step(rehearse.Phase(r.remaining.Session, rehearse.Work{})). // a repair: it only warns
		Step(ready).
		Append(phase.Together(proofs...)). // each takes two minutes
		Step(r.snapshot()).
		Step(spare.DespiteWebhooks(r.remaining.Session, r.recordStart())).
		Append(phase.InSequence(append(back, r.uncleaned...), r.fence)).
		Append(phase.InSequence(r.lost, r.removeLost)).
		Append(r.releasePods()...).
		Append(phase.InSequence(slices.Concat(r.lost, r.uncleaned), r.deleteNode))
}
