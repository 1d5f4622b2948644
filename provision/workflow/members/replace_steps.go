package members

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/step/wipe"
	"github.com/ha-install/ha-install/templates/timing"
)

// noteReplacing is the key that records the last replacement, such as "cp-2 with cp-4".
// noteEnded is appended when it finishes. It tells a resumed run that state on the new
// host comes from the join, not from a master that was never lost.
const (
	noteReplacing = "replacing"
	noteEnded     = ", ended"
	noteMember    = ", member "
)

// note returns the text that identifies this replacement.
func (o ReplaceOptions) note() string {
	return strings.Join(inventory.HostNames(o.Lost), " ") + " with " + cmp.Or(strings.Join(o.With, " "), "nobody")
}

// parseNote reports whether a note describes this replacement, and returns its member IDs.
func (o ReplaceOptions) parseNote(noted string) (bool, map[string]quorum.MemberID) {
	noted = strings.TrimSuffix(noted, noteEnded)
	whose, ids, _ := strings.Cut(noted, noteMember)
	members := map[string]quorum.MemberID{}
	for i, id := range strings.Fields(ids) {
		if n, err := strconv.ParseUint(id, 16, 64); err == nil && i < len(o.Lost) {
			members[o.Lost[i].Name] = quorum.MemberID(n)
		}
	}
	return whose == o.note(), members
}

// membersRemoved reports whether no member is left to remove.
func (r *replacement) membersRemoved(context.Context) (bool, error) {
	return len(r.operations()) == 0, nil
}

// nothingLeft reports whether the lost hosts had no member and no Node when this run
// started.
func (r *replacement) nothingLeft() bool {
	return !slices.ContainsFunc(r.lost, func(l *lostHost) bool { return l.member.ID != 0 || l.node })
}

// snapshot takes a backup before the first change.
func (r *replacement) snapshot() phase.Phase {
	return snapshot.KeepBackup(r.remaining.Session, r.Backup, "replace "+strings.Join(inventory.HostNames(r.Lost), ","), r.membersRemoved)
}

// recordStart records the replacement in the cluster.
func (r *replacement) recordStart() phase.Phase {
	return r.notePhase("begin", func(context.Context) (bool, error) { return r.nothingLeft(), nil }, func() string {
		var ids []string
		for _, l := range r.lost {
			ids = append(ids, l.member.ID.String())
		}
		return r.note() + noteMember + strings.Join(ids, " ")
	})
}

// recordEnd marks the replacement finished and tells the operator what is left to do.
func (r *replacement) recordEnd() phase.Phase {
	p := r.notePhase("end", func(ctx context.Context) (bool, error) {
		if !r.nothingLeft() {
			return false, nil
		}
		noted, err := session.FromAPI(r.remaining.Session, readNote)(ctx)
		begun, _ := r.parseNote(noted)
		return !begun || strings.HasSuffix(noted, noteEnded), err
	}, func() string { return r.note() + noteEnded })
	write := p.Do
	p.Do = func(ctx context.Context) error {
		if err := write(ctx); err != nil {
			return err
		}
		for _, l := range r.lost {
			if !l.sameName {
				phase.Tell(ctx, l.Name+" is out of the cluster but still in the inventory: delete its lines there, and keep it off")
				phase.Tell(ctx, wipe.Unreachable(l.Host))
			}
		}
		return nil
	}
	return p
}

func (r *replacement) notePhase(name string, done func(context.Context) (bool, error), text func() string) phase.Phase {
	return phase.Phase{
		Name: name, Done: done,
		Do: r.remaining.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.Note(ctx, noteReplacing, text())
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "ConfigMap kube-system/ha-install", Text: "notes what is under way"}),
	}
}

// fence cleans a master that returned without its etcd data, before its member is removed.
// Otherwise etcd could start there as an empty member under the old ID.
func (r *replacement) fence(l *lostHost) phase.Phase {
	resets := []phase.Phase{node.Reset(r.target, l.Host)}
	if c := r.target.Cluster; c.Balances(l.Host) { // it gives up the VIP first
		resets = append([]phase.Phase{balancer.Reset(r.target, l.Host)}, resets...)
	} else if c.RunsHAProxy(l.Host) { // its kubelet needs that to the end
		resets = append(resets, balancer.Reset(r.target, l.Host))
	}
	return phase.Phase{
		Name: "fence", Host: l.Name,
		Done:  func(context.Context) (bool, error) { return l.fenced, nil },
		Needs: []phase.Check{r.removalAllowed(l)},
		Do: func(ctx context.Context) error {
			for _, reset := range resets {
				if err := reset.Do(ctx); err != nil {
					return err
				}
			}
			return node.Unmark(r.target, l.Host).Do(ctx) // the marker goes last, so an interrupted run repeats everything
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: l.Name,
			Text: "kubelet and containers are stopped; /etc/kubernetes is moved aside, never deleted",
		}),
	}
}

// operation returns the removal of a lost member. It must be proven dead, unless we
// control its host and it has no data to return with.
func (l *lostHost) operation() quorum.Operation {
	op := quorum.Operation{Kind: quorum.OpRemoveDead, Host: l.Name, ID: l.member.ID, PeerURL: layout.PeerURL(l.known), Fenced: true}
	switch {
	case l.member.Role == quorum.Learner:
		op.Kind = quorum.OpRemoveLearner
	case l.sameName:
		op.Kind = quorum.OpRemoveLive
	}
	return op
}

// operations returns all member removals, in order.
func (r *replacement) operations() []quorum.Operation {
	var ops []quorum.Operation
	for _, l := range r.lost {
		if l.member.ID != 0 {
			ops = append(ops, l.operation())
		}
	}
	return ops
}

// removalAllowed requires the others to hold quorum without a lost member.
func (r *replacement) removalAllowed(l *lostHost) phase.Check {
	return phase.Check{Name: "the other masters to hold quorum without " + l.Name, Run: func(ctx context.Context) error {
		if l.member.ID == 0 {
			return nil
		}
		_, err := gate.Allow(ctx, r.remaining.Session, l.operation(), quorum.Want{}, etcd.PreGateBudget)
		return phase.Final(err)
	}}
}

// removeLost removes a lost etcd member by ID.
func (r *replacement) removeLost(l *lostHost) phase.Phase {
	title := "without " + l.Name
	hasQuorum := gate.QuorumWhileJoining(r.remaining.Session, title)
	// Other lost members are still listed, or none has left, or none is to join. The last step proves the rest.
	if l != r.lost[len(r.lost)-1] || l.Role != inventory.RoleControlPlane || len(r.With) == 0 {
		hasQuorum = gate.QuorumWith(r.remaining.Session, quorum.Want{What: title, Learners: quorum.AnyLearners})
	}
	return phase.Phase{
		Name: "remove-member", Host: l.Name,
		Done:  func(context.Context) (bool, error) { return l.member.ID == 0, nil },
		Needs: r.stillDead(l),
		Do: func(ctx context.Context) error {
			op := l.operation()
			v, err := r.remaining.Etcd.Do(ctx, op, quorum.Want{Learners: quorum.AnyLearners, Watch: gate.ReportWaiting(ctx)}, quorum.MinDead+etcd.PreGateBudget)
			if err != nil {
				if now := r.remaining.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); ctx.Err() == nil && !now.State.HasQuorum() {
					return r.noQuorumError(now, err) // another master was lost meanwhile
				}
				return err
			}
			d := quorum.Project(v, op)
			gate.ReportVerdict(ctx, v, op.String(), &d)
			return nil
		},
		Gate:        []phase.Check{hasQuorum},
		GateTimeout: timing.RestartTimeout,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			ops := r.operations()
			all := quorum.ProjectRemovals(r.remaining.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}), ops...)
			d := all[slices.IndexFunc(ops, func(op quorum.Operation) bool { return op.ID == l.member.ID })]
			return []phase.Change{{
				Kind: phase.ChangeMembership, Name: l.Name,
				Text:    "member " + l.member.ID.String() + " is removed by its ID",
				Figures: gate.QuorumFigures(d.Before, d.After),
			}}, nil
		},
	}
}

// deleteNode deletes a lost host's Node.
func (r *replacement) deleteNode(l *lostHost) phase.Phase {
	p := node.Delete(r.remaining, l.Name, func() bool { return l.node })
	p.Needs = r.stillDead(l)
	return spare.DespiteWebhooks(r.remaining.Session, p)
}

// plannedJoin summarises the apply phases that follow the removal as one plan step.
func (r *replacement) plannedJoin(name string) phase.Phase {
	return phase.Phase{
		Name: "join", Host: name,
		Done: func(ctx context.Context) (bool, error) {
			if done, err := r.membersRemoved(ctx); !done || err != nil {
				return false, err
			}
			ih, _ := r.target.Cluster.HostByName(name)
			m, there := r.target.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Find(0, layout.PeerURL(ih))
			return there && m.Healthy && m.Role == quorum.Voter, nil
		},
		Do: func(context.Context) error { return session.ErrReadOnly },
		Explain: phase.Explains(
			phase.Change{
				Kind: phase.ChangeMembership, Name: name, New: true,
				Text: "joins by all phases of ha-install apply: software, certificates, balancers, a learner that is promoted when it has caught up",
			},
			phase.Change{Kind: phase.ChangeStart, Name: "kubelet", Text: "with etcd, the API server and the other static pods of " + name},
		),
	}
}

func readNote(ctx context.Context, client *kube.Client) (string, error) {
	return client.Noted(ctx, noteReplacing)
}
