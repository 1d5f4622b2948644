package etcddata

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// Rebuild replaces the etcd data on the masters of its session with that of one
// snapshot. Its methods are the steps; restore and recover choose their order.
type Rebuild struct {
	*node.Kit
	Source Source
	Seen   map[string]state.Master // by host, as the run found them
	Note   state.RestoreNote
	// PartialResume is the note of a restore to finish without some of its masters. The masters of
	// the session form a quorum of the new cluster.
	PartialResume *state.RestoreNote
}

// RecordStart writes the note on a master, before anything stops.
func (r *Rebuild) RecordStart(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "note", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			n := r.Seen[ih.Name].Note
			return n != nil && n.Token == r.Note.Token, nil
		},
		Do: func(ctx context.Context) error {
			return state.RestoreRecord.Write(ctx, r.On(ih.Name), r.Note)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeFile, Name: state.RestoreRecord.Path, Mode: "0600",
			Text: "no other operation may run until the restore is done",
		}),
	}
}

// WantedHealth returns what gates require of the new cluster: full health, or only quorum if
// a master was lost since the restore started.
func (r *Rebuild) WantedHealth() quorum.Want {
	if r.PartialResume != nil {
		return quorum.Want{What: "the new cluster"}
	}
	return quorum.Want{What: "the new cluster", Voters: len(r.Cluster.ControlPlanes()), AllHealthy: true, Hash: true}
}

// VerifyNewQuorum checks the new cluster before anything uses it: all members vote, hold the
// same data and have a new cluster ID. A later phase checks writes, because an alarm
// carried over in the snapshot blocks them.
func (r *Rebuild) VerifyNewQuorum() phase.Phase {
	want := r.WantedHealth()
	want.NoSpace = true
	newID := func(v quorum.Verdict) error {
		switch v.ClusterID {
		case 0:
			return errors.New("no member reports a cluster ID")
		case r.Note.Before, r.Source.Manifest.ClusterID:
			return phase.Final(fmt.Errorf("the cluster ID is %s, as before the restore: old members could join", v.ClusterID))
		}
		r.Note.After = v.ClusterID
		return nil
	}
	return phase.Phase{Name: "quorum", GateTimeout: timing.RestartTimeout, Gate: []phase.Check{gate.QuorumAnd(r.Session, want, newID)}}
}

// Finish marks the restore as done on a master and removes its working files.
func (r *Rebuild) Finish(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "finish", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			n := r.Seen[ih.Name].Note
			return n != nil && n.Token == r.Note.Token && n.Done, nil
		},
		Do: func(ctx context.Context) error {
			h := r.On(ih.Name)
			if _, err := h.Run(ctx, host.Command{Argv: []string{"rm", "-rf", layout.RestoreDir, layout.ParkedManifestDir}}); err != nil {
				return err
			}
			done := r.Note
			done.Done = true
			return state.RestoreRecord.Write(ctx, h, done)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeFile, Name: state.RestoreRecord.Path, Mode: "0600",
			Text: "the restore is done",
		}, phase.Change{Kind: phase.ChangeClean, Name: layout.RestoreDir}),
	}
}

// HasNewData reports whether a master already has this restore's data.
func (r *Rebuild) HasNewData(ih inventory.Host) bool { return r.Seen[ih.Name].Token == r.Note.Token }

// onNewData reports whether a master has the new data and runs no etcd on other data.
func (r *Rebuild) onNewData(ih inventory.Host) bool {
	return r.Seen[ih.Name].CheckRestored(r.Note.Token) == nil
}

// runDetached runs a script on a master. The script survives a lost connection.
func (r *Rebuild) runDetached(ctx context.Context, ih inventory.Host, name, script string, args ...string) error {
	return kubehost.RunStep(ctx, r.On(ih.Name), name, phase.Sayer(ctx), append([]string{"sh", "-c", script, "sh"}, args...)...)
}

// FactsCheck returns a check that passes a master's current facts to judge.
func (r *Rebuild) FactsCheck(ih inventory.Host, name string, judge func(state.RestoreFacts) error) phase.Check {
	return phase.Check{Name: name, Run: func(ctx context.Context) error {
		f, err := state.ProbeRestoreFacts(ctx, ih, r.On(ih.Name))
		if err != nil {
			return err
		}
		return failure.OnHost(ih.Name, judge(f))
	}}
}
