package etcddata

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// ReclaimSpace frees space in the new databases. A snapshot of a full database carries over its
// size and the alarm of a former member. This phase does what `etcd alarms disarm` does,
// but need not steer clients away from a busy member: no API server runs yet.
func (r *Rebuild) ReclaimSpace() phase.Phase {
	return phase.Phase{
		Name: "room",
		Done: func(ctx context.Context) (bool, error) {
			alarms, err := NoSpaceAlarms(ctx, r.Session)
			if err != nil || len(alarms) > 0 {
				return false, err
			}
			all, err := Statuses(ctx, r.Session)
			return !slices.ContainsFunc(all, func(s quorum.Status) bool { return !BelowQuota(s) }), err
		},
		Do: func(ctx context.Context) error {
			if err := r.requireAllMasters(); err != nil {
				return err
			}
			present := r.Session
			if r.PartialResume != nil { // its client also asks the members that the run does without
				present = r.Only(func(inventory.Host) bool { return true })
			}
			if err := CompactAll(ctx, present); err != nil {
				return err
			}
			if err := awaitStableSize(ctx, r.Session); err != nil {
				return err
			}
			for _, ih := range LeaderLast(r.Session, Verdict(ctx, r.Session)) {
				if err := r.defragmentIfUseful(ctx, ih); err != nil {
					return err
				}
			}
			if err := r.stillFull(ctx); err != nil {
				return err
			}
			return DisarmAll(ctx, r.Session)
		},
		After:   []string{"start-etcd"},
		Foresee: phase.Foresees(phase.NotKnown),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun, Name: "etcd's databases",
			Text: "compacted, defragmented and their alarms taken back: they are at their quota",
		}),
	}
}

// requireAllMasters fails if one was left out: its database would stay full, and raise the alarm again.
func (r *Rebuild) requireAllMasters() error {
	for _, ih := range r.Cluster.ControlPlanes() {
		if why := r.LeftOut()[ih.Name]; why != nil {
			return fmt.Errorf("the database of %s is full too, so space cannot be freed without it: %w\n"+
				"run: ha-install recover INVENTORY, which goes on without %[1]s", ih.Name, why)
		}
	}
	return nil
}

// VerifyWrites runs all checks of the new cluster, including a write.
func (r *Rebuild) VerifyWrites() phase.Phase {
	noAlarm := func(v quorum.Verdict) error {
		for _, a := range v.Alarms {
			if a.Kind == quorum.KindNoSpace { // a former member's alarm does not fail the quorum check
				return fmt.Errorf("member %s has a %s alarm", a.Member, a.Kind)
			}
		}
		return nil
	}
	healthy := gate.QuorumAnd(r.Session, r.WantedHealth(), noAlarm)
	return phase.Phase{Name: "writes", GateTimeout: timing.RestartTimeout, Gate: []phase.Check{healthy}}
}

// defragmentIfUseful defragments a member if that is worthwhile. It waits for all members
// first, and again after moving leadership, in case one was lost meanwhile.
func (r *Rebuild) defragmentIfUseful(ctx context.Context, ih inventory.Host) error {
	if err := r.awaitAllMembers(ctx); err != nil {
		return err
	}
	before, err := r.Etcd.MemberStatus(ctx, ih.Name)
	if err != nil || !WorthDefragmenting(before) && BelowQuota(before) {
		return err
	}
	if m, _ := Verdict(ctx, r.Session).Find(0, layout.PeerURL(ih)); m.Leader && len(r.Cluster.ControlPlanes()) > 1 {
		moving, cancel := timing.WithTimeout(ctx, controlplane.MoveLeaderTimeout, timing.SurveyTrips)
		defer cancel()
		if err := r.Etcd.MoveLeader(moving, 0, nil); err != nil {
			return err
		}
		if err := r.awaitAllMembers(ctx); err != nil {
			return err
		}
	}
	if err := controlplane.DefragmentMember(ctx, r.Session, ih); err != nil {
		return err
	}
	after, err := r.Etcd.MemberStatus(ctx, ih.Name)
	if err == nil {
		phase.Tell(ctx, fmt.Sprintf("%s: the database went from %s to %s", ih.Name, units.Bytes(before.DBSize), units.Bytes(after.DBSize)))
	}
	return err
}

// awaitAllMembers waits until the new cluster is healthy, ignoring NOSPACE alarms.
func (r *Rebuild) awaitAllMembers(ctx context.Context) error {
	want := r.WantedHealth()
	want.NoSpace, want.Hash = true, false
	waiting, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
	defer cancel()
	return phase.Wait(waiting, gate.QuorumWith(r.Session, want))
}

// stillFull returns an error if a database is full even after defragmentation. The
// advice depends on whether an API server runs, through which objects can be deleted.
func (r *Rebuild) stillFull(ctx context.Context) error {
	alarms, err := NoSpaceAlarms(ctx, r.Session)
	if err != nil {
		return err
	}
	all, err := Statuses(ctx, r.Session)
	if err != nil {
		return err
	}
	for i, s := range all {
		if BelowQuota(s) || len(alarms) == 0 && s.Fullness() < 1 {
			continue
		}
		run := "raise quota-backend-bytes in the inventory (spec.kubeadm.clusterConfiguration.etcd.local.extraArgs), then the same command again, which starts etcd with it"
		if r.apiStarted() {
			run = "delete unneeded objects (the running API servers accept deletions), then ha-install etcd alarms disarm INVENTORY, then the same command again"
		}
		return phase.Final(&quorum.Error{
			What: "free space", Verdict: Verdict(ctx, r.Session), Run: run,
			Reason: fmt.Sprintf("the restored data is too large for the quota: the database of %s still has %s of %s after compaction and defragmentation, and rejects writes", r.Remaining(r.Cluster.ControlPlanes())[i].Name, units.Bytes(s.DBSize), units.Bytes(s.DBQuota)),
		})
	}
	return nil
}

// apiStarted reports whether any API server was already started on the new data.
func (r *Rebuild) apiStarted() bool {
	return slices.ContainsFunc(r.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		return r.onNewData(ih) && r.Seen[ih.Name].Manifest["kube-apiserver"]
	})
}

// quotaRaised reports whether the inventory's quota exceeds that of the running etcd, as
// after a run that found it too small. Once API servers run, etcd is not restarted for
// this.
func (r *Rebuild) quotaRaised(ctx context.Context, ih inventory.Host) (bool, error) {
	if r.apiStarted() {
		return false, nil
	}
	quota, err := kubeadm.EtcdQuota(r.Cluster)
	if err != nil {
		return false, err
	}
	s, err := r.Etcd.MemberStatus(ctx, ih.Name)
	// The gate waits for a member that does not answer yet. A quota of 0 is unknown.
	return err == nil && s.DBQuota > 0 && s.DBQuota < quota, ctx.Err()
}

// LoweredQuotaWarnings warns of members whose quota was raised by hand. The restored
// members get the inventory's smaller quota.
func LoweredQuotaWarnings(c *inventory.Cluster, now quorum.Verdict) []string {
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
