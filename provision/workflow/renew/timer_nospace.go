package renew

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// mostInUse is the part of the quota that may be in use, for a defragmentation to end the alarm.
	mostInUse = 0.9
	// orderPoll is how often a master looks whether the members before its own have been defragmented.
	orderPoll = 2 * time.Second
	// orderMargin is how long it waits for them beyond one tick, in which their timers start.
	orderMargin = 2 * time.Minute
)

func noSpaceAlarms(v quorum.Verdict) []quorum.Alarm {
	return slices.DeleteFunc(slices.Clone(v.Alarms), func(a quorum.Alarm) bool { return a.Kind != quorum.KindNoSpace })
}

// endNoSpace does this master's part of what etcd alarms disarm does. The API server does not restart, and one master
// may be the only one: etcd refuses all writes anyway.
func (t Timer) endNoSpace(ctx context.Context, r *ownRenewal, run *phase.Runner) (string, error) {
	if err := state.RequireOurs(ctx, r.On(r.self.Name), t.Config.Cluster, false); err != nil {
		return "", err
	}
	all := r.findMasters(ctx)
	defer all.close()
	full := fullEtcd{all: all.member.all, self: r.self.Name, maxWait: t.Config.Tick() + orderMargin}
	for _, ih := range all.hosts {
		full.names = append(full.names, ih.Name)
	}
	full.requireIdle = func(ctx context.Context) error {
		if err := r.requireUnlocked(ctx); err != nil {
			return err
		}
		return all.requireNothingUnfinished(ctx)
	}
	full.defragment = func(ctx context.Context, member quorum.Status) error {
		if err := r.requireSpace(ctx, member); err != nil {
			return err
		}
		healthy := []phase.Check{{Name: "all members to be healthy", Run: full.requireAll}}
		step := phase.Phase{Name: "defragment", Host: r.self.Name, Needs: healthy, Do: all.member.block}
		return underLock(step).Run(ctx, r.Session, nil, run)
	}
	return full.relieve(ctx)
}

// fullEtcd is a cluster under a NOSPACE alarm, as one of its masters works on it.
//
// Such an etcd grants no lease, so the sizes of the files give the turn: it belongs to the first member, by name, whose
// file is full. Only a defragmentation shrinks a file, and all masters see that at its end. So nothing is left to give
// back when a run is killed. Whoever finds no full file clears the alarms.
type fullEtcd struct {
	all     *etcd.Members
	names   []string // of all members
	self    string
	maxWait time.Duration // for the turn

	requireIdle func(context.Context) error
	defragment  func(context.Context, quorum.Status) error // this master's member
}

func (f fullEtcd) relieve(ctx context.Context) (outcome string, err error) {
	full, err := f.awaitTurn(ctx)
	if err != nil {
		return "", err
	}
	if len(full) > 0 {
		if outcome, err = f.shrink(ctx); err != nil {
			return "", err
		}
	}
	if len(full) > 1 { // the last of them clears the alarms
		return outcome, nil
	}
	if err := f.disarm(ctx); err != nil {
		return "", err
	}
	return strings.TrimPrefix(outcome+"; cleared the NOSPACE alarm", "; "), nil
}

// fullMembers returns their names in the order of their turns. It fails while a member does not answer.
func (f fullEtcd) fullMembers(ctx context.Context) (full []string, _ error) {
	names := slices.Sorted(slices.Values(f.names))
	members, err := parallel.Try(parallel.All, names, func(name string) (quorum.Status, error) { return f.all.MemberStatus(ctx, name) })
	if err != nil {
		return nil, err
	}
	for i, member := range members {
		if !etcddata.BelowQuota(member) {
			full = append(full, names[i])
		}
	}
	return full, nil
}

// awaitTurn returns the full members, once this master's is the first of them, or none is left.
func (f fullEtcd) awaitTurn(ctx context.Context) ([]string, error) {
	for deadline := time.Now().Add(f.maxWait); ; {
		full, err := f.fullMembers(ctx)
		if err == nil && (len(full) == 0 || full[0] == f.self) {
			return full, nil
		}
		if err == nil {
			err = waiting("waits for " + full[0] + ", whose database is full")
		}
		hasNoPart := len(full) > 0 && !slices.Contains(full, f.self)
		if hasNoPart || time.Now().After(deadline) || timing.Sleep(ctx, orderPoll) != nil {
			return nil, err
		}
	}
}

// requireAll passes if every member is healthy but for the alarm. So it fails while another one is defragmented.
func (f fullEtcd) requireAll(ctx context.Context) error {
	_, err := f.all.Gate(ctx, quorum.Want{AllHealthy: true, NoSpace: true}, quorumBudget)
	return err
}

func (f fullEtcd) mayChange(ctx context.Context) error {
	if err := f.requireIdle(ctx); err != nil {
		return err
	}
	return f.requireAll(ctx)
}

// shrink compacts, which the API servers cannot do without a write, and defragments if that has freed enough.
func (f fullEtcd) shrink(ctx context.Context) (string, error) {
	if err := f.mayChange(ctx); err != nil {
		return "", err
	}
	before, err := f.compact(ctx)
	if err != nil {
		return "", err
	}
	if float64(before.DBInUse) > mostInUse*float64(before.DBQuota) {
		return "", fmt.Errorf("etcd refuses writes, and its data needs %s of a quota of %s: delete objects that are not needed",
			units.Bytes(before.DBInUse), units.Bytes(before.DBQuota))
	}
	if err := f.defragment(ctx, before); err != nil {
		return "", err
	}
	after, err := f.all.MemberStatus(ctx, f.self)
	return defragmented(before, after), err
}

// compact does it in two steps, because bbolt counts the pages of one commit as free only with a later commit.
func (f fullEtcd) compact(ctx context.Context) (quorum.Status, error) {
	member, err := f.all.MemberStatus(ctx, f.self)
	if err != nil {
		return member, err
	}
	for _, revision := range []int64{member.Revision - int64(len(f.names)), member.Revision} {
		if err := f.all.Compact(ctx, revision); err != nil {
			return member, err
		}
	}
	return f.all.MemberStatus(ctx, f.self)
}

func (f fullEtcd) disarm(ctx context.Context) error {
	if err := f.mayChange(ctx); err != nil {
		return err
	}
	full, err := f.fullMembers(ctx)
	if err != nil {
		return err
	}
	if len(full) > 0 {
		return fmt.Errorf("the database of %s is still full: run ha-install etcd alarms disarm INVENTORY", full[0])
	}
	v := f.all.Probe(ctx, etcd.Options{ReadOnly: true})
	if len(v.Alarms) == 0 && !v.State.HasQuorum() {
		return errors.New("cannot list etcd's alarms: " + strings.Join(v.Reasons, "; "))
	}
	for _, alarm := range noSpaceAlarms(v) {
		if err := f.all.Disarm(ctx, alarm); err != nil {
			return err
		}
	}
	return nil
}
