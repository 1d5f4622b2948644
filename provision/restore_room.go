package provision

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// room frees space in the new databases. A snapshot of a full database carries over its
// size and the alarm of a former member. This phase does what `etcd alarms disarm` does,
// but need not steer clients away from a busy member: no API server runs yet.
func (r *rebuild) room() phase.Phase {
	return phase.Phase{
		Name: "room",
		Done: func(ctx context.Context) (bool, error) {
			alarms, err := r.full(ctx)
			if err != nil || len(alarms) > 0 {
				return false, err
			}
			all, err := r.statuses(ctx)
			return !slices.ContainsFunc(all, func(s etcd.Status) bool { return !hasRoom(s) }), err
		},
		Do: func(ctx context.Context) error {
			if err := r.compactAll(ctx); err != nil {
				return err
			}
			if err := r.awaitStill(ctx); err != nil {
				return err
			}
			for _, ih := range r.leaderLast(r.apply.look(ctx)) {
				if err := r.rewriteUnused(ctx, ih); err != nil {
					return err
				}
			}
			if err := r.stillFull(ctx); err != nil {
				return err
			}
			return r.disarmAll(ctx)
		},
		After: []string{"start-etcd"},
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.NotKnown, nil, nil
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "etcd's databases", Text: "compacted, defragmented and their alarms taken back: they are at their quota"}}, nil
		},
	}
}

// writes runs all checks of the new cluster, including a write.
func (r *rebuild) writes() phase.Phase {
	return phase.Phase{Name: "writes", GateTimeout: restartGate, Gate: []phase.Check{r.quorumWith(r.isWhole()), {Name: "no alarm", Run: func(ctx context.Context) error {
		alarms, err := r.full(ctx)
		if err == nil && len(alarms) > 0 { // a former member's alarm does not fail the quorum check
			err = fmt.Errorf("member %s has a %s alarm", alarms[0].Member, alarms[0].Kind)
		}
		return err
	}}}}
}

// rewriteUnused defragments a member if that is worthwhile. It waits for all members
// first, and again after moving leadership, in case one was lost meanwhile.
func (r *rebuild) rewriteUnused(ctx context.Context, ih inventory.Host) error {
	if err := r.allThere(ctx); err != nil {
		return err
	}
	before, err := r.members.Ask(ctx, ih.Name)
	if err != nil || !worthwhile(before) && hasRoom(before) {
		return err
	}
	if m, _ := r.apply.look(ctx).Find(0, peerURL(ih)); m.Leader && len(r.Cluster.ControlPlanes()) > 1 {
		moving, cancel := context.WithTimeout(ctx, moveBudget)
		defer cancel()
		if err := r.members.MoveLeader(moving, 0, nil); err != nil {
			return err
		}
		if err := r.allThere(ctx); err != nil {
			return err
		}
	}
	if err := r.members.Defragment(ctx, ih.Name); err != nil {
		return err
	}
	after, err := r.members.Ask(ctx, ih.Name)
	if err == nil {
		phase.Tell(ctx, fmt.Sprintf("%s: the database went from %s to %s", ih.Name, units.Bytes(before.DBSize), units.Bytes(after.DBSize)))
	}
	return err
}

// allThere waits until the new cluster is healthy, ignoring NOSPACE alarms.
func (r *rebuild) allThere(ctx context.Context) error {
	want := r.isWhole()
	want.NoSpace, want.Hash = true, false
	waiting, cancel := context.WithTimeout(ctx, restartGate)
	defer cancel()
	return phase.Wait(waiting, r.quorumWith(want))
}

// stillFull returns an error if a database is full even after defragmentation. The
// advice depends on whether an API server runs, through which objects can be deleted.
func (r *rebuild) stillFull(ctx context.Context) error {
	alarms, err := r.full(ctx)
	if err != nil {
		return err
	}
	all, err := r.statuses(ctx)
	if err != nil {
		return err
	}
	for i, s := range all {
		if hasRoom(s) || len(alarms) == 0 && s.Fullness() < 1 {
			continue
		}
		run := "raise quota-backend-bytes in the inventory (spec.kubeadm.clusterConfiguration.etcd.local.extraArgs), then the same command again, which starts etcd with it"
		if r.serves() {
			run = "delete unneeded objects (the running API servers accept deletions), then ha-install etcd alarms disarm INVENTORY, then the same command again"
		}
		return phase.Final(&etcd.QuorumError{
			What: "free space", Verdict: r.apply.look(ctx), Run: run,
			Reason: fmt.Sprintf("the restored data is too large for the quota: the database of %s still has %s of %s after compaction and defragmentation, and rejects writes", r.Cluster.ControlPlanes()[i].Name, units.Bytes(s.DBSize), units.Bytes(s.DBQuota)),
		})
	}
	return nil
}

// serves reports whether any API server was already started on the new data.
func (r *rebuild) serves() bool {
	return slices.ContainsFunc(r.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		return r.stands(ih) && r.seen[ih.Name].manifest["kube-apiserver"]
	})
}

// mayHaveMore reports whether the inventory's quota exceeds that of the running etcd, as
// after a run that found it too small. Once API servers run, etcd is not restarted for
// this.
func (r *rebuild) mayHaveMore(ctx context.Context, ih inventory.Host) (bool, error) {
	if r.serves() {
		return false, nil
	}
	quota, err := kubeadm.EtcdQuota(r.Cluster)
	if err != nil {
		return false, err
	}
	s, err := r.members.Ask(ctx, ih.Name)
	// The gate waits for a member that does not answer yet. etcd before 3.6 reports no quota.
	return err == nil && s.DBQuota > 0 && s.DBQuota < quota, ctx.Err()
}

// lowered warns of members whose quota was raised by hand. The restored members get the
// inventory's smaller quota.
func lowered(c *inventory.Cluster, now etcd.Verdict) []string {
	quota, err := kubeadm.EtcdQuota(c)
	if err != nil {
		return nil // reported when the manifest is written
	}
	var all []string
	for _, m := range now.Members {
		if m.DBQuota > quota && quota > 0 {
			all = append(all, fmt.Sprintf("etcd of %s runs with a quota of %s; it will have %s, as set in the inventory (quota-backend-bytes)", m.Name, units.Bytes(m.DBQuota), units.Bytes(quota)))
		}
	}
	return all
}

const (
	// stillFor is how long the bytes in use must stay constant on every member.
	stillFor = 2 * time.Second
	// stillBudget bounds the wait for that.
	stillBudget = time.Minute
)

// awaitStill waits until the bytes in use stop changing. Restored members compact at
// startup and do not report when they finish.
func (c *apply) awaitStill(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, stillBudget)
	defer cancel()
	var last []int64
	since := time.Now()
	err := phase.Wait(waiting, phase.Check{Name: "all members to have compacted", Run: func(ctx context.Context) error {
		all, err := c.statuses(ctx)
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
		if time.Since(since) < stillFor {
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
