package etcddata

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/timing"
)

// Defragmenting is worth the pause if it frees at least minFreedBytes and minFreedRatio of the
// database. Near the quota, minFreedBytes is enough.
const (
	minFreedRatio = 0.2
	minFreedBytes = 8 << 20
)

// WorthDefragmenting reports whether defragmentation would free enough to justify the pause.
func WorthDefragmenting(s quorum.Status) bool {
	free := s.DBSize - s.DBInUse
	return free >= minFreedBytes && (float64(free) >= minFreedRatio*float64(s.DBSize) || s.Fullness() >= quorum.QuotaWarn)
}

// BelowQuota reports whether a database is far enough below its quota for the next write.
// If its quota is unknown, it passes and that write decides.
func BelowQuota(s quorum.Status) bool { return s.Fullness() < quorum.QuotaRefuse }

// Verdict returns etcd's current state without writing to it.
func Verdict(ctx context.Context, s *session.Session) quorum.Verdict {
	return s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
}

// LeaderLast returns the masters with the etcd leader last, so that leadership moves once.
func LeaderLast(s *session.Session, v quorum.Verdict) []inventory.Host {
	return controlplane.Order(s.Remaining(s.Cluster.ControlPlanes()), func(ih inventory.Host) controlplane.Standing {
		return controlplane.Standing{Leads: controlplane.Leads(v, ih)}
	})
}

// NoSpaceAlarms returns the active NOSPACE alarms, or an error if they cannot be
// determined. Other kinds are never disarmed; the gates fail on them.
func NoSpaceAlarms(ctx context.Context, s *session.Session) ([]quorum.Alarm, error) {
	v := Verdict(ctx, s)
	if len(v.Alarms) == 0 && !v.State.HasQuorum() {
		return nil, &gate.UnhealthyError{State: v.State, Problems: v.Reasons}
	}
	return slices.DeleteFunc(slices.Clone(v.Alarms), func(a quorum.Alarm) bool { return a.Kind != quorum.KindNoSpace }), nil
}

// Statuses returns the status of each master that is not left out, in inventory order.
func Statuses(ctx context.Context, sess *session.Session) ([]quorum.Status, error) {
	all, err := parallel.Try(parallel.All, sess.Remaining(sess.Cluster.ControlPlanes()), func(ih inventory.Host) (quorum.Status, error) {
		return sess.Etcd.MemberStatus(ctx, ih.Name)
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// CompactAll compacts etcd up to its latest revision.
func CompactAll(ctx context.Context, sess *session.Session) error {
	all, err := Statuses(ctx, sess)
	if err != nil {
		return err
	}
	revision := int64(0)
	for _, s := range all {
		revision = max(revision, s.Revision)
	}
	return sess.Etcd.Compact(ctx, revision)
}

// DisarmAll disarms all NOSPACE alarms.
func DisarmAll(ctx context.Context, s *session.Session) error {
	alarms, err := NoSpaceAlarms(ctx, s)
	for _, alarm := range alarms {
		if err == nil {
			err = s.Etcd.Disarm(ctx, alarm)
		}
	}
	return err
}

const (
	// compactionQuietPeriod is how long the bytes in use must stay constant on every member.
	compactionQuietPeriod = 2 * time.Second
	// compactionSettleTimeout bounds the wait for that.
	compactionSettleTimeout = time.Minute
)

// awaitStableSize waits until the bytes in use stop changing. Restored members compact at
// startup and do not report when they finish.
func awaitStableSize(ctx context.Context, sess *session.Session) error {
	waiting, cancel := timing.WithTimeout(ctx, compactionSettleTimeout, timing.SurveyTrips)
	defer cancel()
	var last []int64
	since := time.Now()
	err := phase.Wait(waiting, phase.Check{Name: "all members to have compacted", Run: func(ctx context.Context) error {
		all, err := Statuses(ctx, sess)
		if err != nil {
			return err
		}
		var now []int64
		for _, s := range all {
			now = append(now, s.DBInUse)
		}
		if !slices.Equal(now, last) {
			last, since = now, time.Now()
		}
		if time.Since(since) < compactionQuietPeriod {
			return fmt.Errorf("bytes in use: %d, unchanged for %s", now, time.Since(since).Round(time.Second))
		}
		return nil
	}})
	if err != nil && ctx.Err() == nil { // defragmentation frees less; the result is checked later
		phase.Tell(ctx, err.Error())
		err = nil
	}
	return err
}
