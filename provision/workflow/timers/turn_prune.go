package timers

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/state"
)

// rule is the retention on a master and at each destination.
func (t ScheduledRun) rule() backup.Rule {
	return backup.Rule{Keep: t.Config.Keep, Younger: t.Config.KeepFor(), Daily: t.Config.Daily}
}

func (t ScheduledRun) store() backup.Store { return backup.In(t.Config.Directory, t.Config.Cluster) }

// ownBackups returns the backups in a store that the timer may remove, newest first. Those from before a restore or
// a rotation of the CAs expire too, or they would fill the disk. Those of an earlier cluster with this name stay.
// A store for copies may be a mount that other clusters and the operator share.
func (t ScheduledRun) ownBackups(ctx context.Context, store backup.Store) ([]backup.Entry, error) {
	all, err := store.List()
	cas := t.ownCAs(ctx)
	var masters []string
	if own, _ := t.store().List(); len(own) > 0 { // without any, nothing in a shared store is known to be ours
		masters = own[0].Manifest.PeerAddresses()
	}
	return slices.DeleteFunc(all, func(e backup.Entry) bool {
		m := e.Manifest
		foreign := store != t.store() && (!m.Scheduled || !m.RanOn(masters))
		return e.Err != nil || m.Cluster != t.Config.Cluster || !slices.Contains(cas, m.CASHA256) || foreign
	}), err
}

// ownCAs returns the fingerprints that the cluster has, and has had.
func (t ScheduledRun) ownCAs(ctx context.Context) []string {
	marker, _ := state.ReadMarker(ctx, t.master()) // without it, no former one is known
	return append(marker.CAs(), t.master().CAFingerprint(ctx))
}

// isCopy reports whether another master than self has taken the backup.
func isCopy(m backup.Manifest, self string) bool {
	return m.TakenBy != "" && self != "" && m.TakenBy != self
}

// prune applies the retention to a store that has just got a verified backup. Older ones are checked only by size, so
// that a run need not read them all.
func (t ScheduledRun) prune(ctx context.Context, store backup.Store, newest backup.Entry, self string) error {
	own, err := t.ownBackups(ctx, store)
	if err != nil {
		return err
	}
	var counted []backup.Entry
	var decisions []backup.PruneDecision
	for _, e := range own {
		// A number in the inventory counts each master's own backups, so the copy of another's stays only while it is the newest.
		if store != t.store() || t.Config.Daily > 0 || !isCopy(e.Manifest, self) {
			counted = append(counted, e)
		} else if e.Manifest.Time.Before(newest.Manifest.Time) {
			decisions = append(decisions, backup.PruneDecision{Entry: e, Remove: true, Why: "it is a copy, and no longer the newest backup"})
		}
	}
	decisions = append(decisions, backup.Decide(counted, t.Config.Cluster, t.rule(), t.now(), func(backup.Entry) bool { return true })...)
	for _, d := range decisions {
		if !d.Remove || d.Path == newest.Path {
			continue
		}
		if err := store.Remove(d.Entry); err != nil {
			return fmt.Errorf("prune: %w", err)
		}
		phase.Tell(ctx, "removed "+d.Path+": "+d.Why)
	}
	if store != t.store() {
		return nil
	}
	return t.discardUnreadable(ctx)
}

// discardUnreadable removes a backup whose manifest is damaged, once it is older than all that are kept. The recorder
// cannot tell what such a backup needs, and prunes none of the log while it lies there.
func (t ScheduledRun) discardUnreadable(ctx context.Context) error {
	all, err := t.store().List()
	for _, e := range slices.Backward(all) {
		if e.Err == nil || !backup.IsName(e.Name()) {
			break
		}
		if err := t.store().Discard(e); err != nil {
			return fmt.Errorf("prune: %w", err)
		}
		phase.Tell(ctx, "removed "+e.Path+": its manifest is invalid, and it is older than the backups to keep")
	}
	return err
}
