package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/node"
)

// findForeign marks the lost masters whose etcd serves a cluster of its own. It returns the verdict that shows
// them, or else seen. A cluster that a recovery has built is never foreign, however few masters it has.
func (r *replacement) findForeign(ctx context.Context, seen quorum.Verdict) (_ quorum.Verdict, found bool) {
	v := r.target.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	outvoted := v.Outvoted()
	unnamed := func(name string) bool {
		return !slices.ContainsFunc(r.lost, func(l *lostHost) bool { return l.Name == name && l.sameName })
	}
	if len(outvoted) == 0 || slices.ContainsFunc(outvoted, unnamed) {
		return seen, false
	}
	masters, err := r.target.ReadRestoreNotes(ctx)
	if err != nil {
		return seen, false
	}
	for _, m := range masters {
		if m.Note != nil && m.Note.Done && m.Note.After != v.ClusterID {
			return seen, false
		}
	}
	for _, l := range r.lost {
		l.foreign = slices.Contains(outvoted, l.Name)
	}
	return v, true
}

// stopForeign comes before all else, because clients read and write the wrong data there until it stops.
func (r *replacement) stopForeign(l *lostHost) phase.Phase {
	outvoted := phase.Check{Name: "the other masters to outvote " + l.Name, Run: func(ctx context.Context) error {
		if v := r.target.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); !slices.Contains(v.Outvoted(), l.Name) {
			return r.noQuorumError(v, fmt.Errorf("no healthy majority contradicts %s any more", l.Name))
		}
		return nil
	}}
	return phase.Phase{
		Name: "stop-foreign", Host: l.Name, Needs: []phase.Check{outvoted},
		Do: func(ctx context.Context) error { return node.Clean(ctx, r.target.On(l.Name)) },
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: l.Name,
			Text: "its etcd serves a cluster of its own: its containers are stopped, and its files and data are moved aside, never deleted",
		}),
	}
}
