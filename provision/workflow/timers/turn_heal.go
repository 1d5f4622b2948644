package timers

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/relay"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/run/state"
)

// healingTicks is the least time between two backups that one master takes out of turn. A fault that no backup mends
// must not cost one at every tick.
const healingTicks = 2

// whyOutOfTurn says why this master must take a backup although none is due from it, or returns "".
func (k *tick) whyOutOfTurn(ctx context.Context, d schedule.Decision, held restorable.Holdings) (string, error) {
	recently := k.now().Sub(k.state.Healed).Abs() < healingTicks*k.Config.Tick()
	if k.view.Last == nil || k.view.Self.Name == "" || recently || k.isAheadOfMarker(ctx, held) {
		return "", nil
	}
	if why := k.whyNewSetup(); why != "" {
		return why, nil
	}
	want, err := k.wanted(ctx, d, held)
	if err != nil {
		return "", err
	}
	why := want.Unmet(held.Standing(k.history))
	if why == "" || want.MetByOthers(k.askOthers(ctx)) {
		return "", nil
	}
	return "this master cannot restore the cluster: " + why, nil
}

func (k *tick) wanted(ctx context.Context, d schedule.Decision, held restorable.Holdings) (schedule.Wanted, error) {
	seal, err := k.seal(ctx)
	want := schedule.Wanted{History: k.history, Keys: !seal.None(), Log: k.Config.Log}
	if d.Kind == schedule.Nothing { // otherwise another master is about to take the period's backup
		want.Since = slices.MinFunc([]time.Time{d.Period, k.view.Last.FirstOfPeriod()}, time.Time.Compare)
	}
	for _, f := range held.Files {
		if f.History == k.history && f.Last > want.Newest.Last {
			want.Newest = f
		}
	}
	return want, err
}

// isAheadOfMarker reports whether this master's last backup has CAs that its ownership marker does not name yet, as in
// the middle of a rotation. Another backup would not belong to the marker's history either.
func (k *tick) isAheadOfMarker(ctx context.Context, held restorable.Holdings) bool {
	marker, err := state.ReadMarker(ctx, k.master())
	return err == nil && marker.CASHA256 != "" && slices.ContainsFunc(held.Backups, func(e backup.Entry) bool {
		m := e.Manifest
		return e.Err == nil && m.Time.Equal(k.state.Recorded) && m.ClusterID == k.view.Cluster && !slices.Contains(marker.CAs(), m.CASHA256)
	})
}

// askOthers returns the standing of each other voter. That of a silent one is empty.
func (k *tick) askOthers(ctx context.Context) []restorable.Standing {
	return parallel.Map(k.others(), func(v schedule.Voter) (s restorable.Standing) {
		if address, err := k.receiverAddress(v); err == nil {
			s, _ = relay.Ask(ctx, address, k.tls) // what does not answer restores nothing
		}
		return s
	})
}

func (k *tick) others() []schedule.Voter {
	return slices.DeleteFunc(slices.Clone(k.view.Voters), func(v schedule.Voter) bool { return v.ID == k.view.Self.ID })
}

// standing is this master's answer to another that asks. It speaks of the history of its newest backup.
func (t ScheduledRun) standing(ctx context.Context) (restorable.Standing, error) {
	held, err := t.holdings(ctx)
	var history changelog.History
	if spans := restorable.Judge(held); len(spans) > 0 {
		history = spans[0].History()
	}
	return held.Standing(history), err
}
