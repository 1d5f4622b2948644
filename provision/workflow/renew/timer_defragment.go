package renew

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory/window"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// leastFreed spares a small cluster a weekly restart for the few megabytes by which its database breathes.
	leastFreed = 100 << 20
	// readmission is how long a master keeps the turn after its API server is ready again. It cannot ask the
	// balancers whether they use it, and the next master must not leave before they do.
	readmission = 30 * time.Second
	// leastFreedOfQuota is the part of the quota that a defragmentation outside the window must free. With less, a
	// database that is simply large would cost one restart after the other.
	leastFreedOfQuota = 0.1
	// attemptPause is the least time between two attempts outside the window.
	attemptPause = time.Hour
)

// worthARestart is stricter than etcd defragment, which an operator has asked for.
func worthARestart(member quorum.Status) bool {
	return etcddata.WorthDefragmenting(member) && (member.DBSize-member.DBInUse >= leastFreed || member.Fullness() >= quorum.QuotaWarn)
}

// cannotWait reports whether a database is near its quota, and a defragmentation would take it away from there.
func cannotWait(member quorum.Status) bool {
	freed := float64(member.DBSize - member.DBInUse)
	return member.Fullness() >= quorum.QuotaWarn && freed >= leastFreedOfQuota*float64(member.DBQuota)
}

// keepBelowQuota brings now.Defragmentation up to date. It says nothing while there is no reason to defragment.
func (t Timer) keepBelowQuota(ctx context.Context, run *phase.Runner, now *schedule.RenewalState) (outcome string, err error) {
	record := &now.Defragmentation
	t.Operation.Command += " (defragments etcd)" // for an operator who meets the lock
	r := t.connect(ctx)
	defer r.Close()
	if v := etcddata.Verdict(ctx, r.Session); len(noSpaceAlarms(v)) > 0 {
		outcome, err = t.endNoSpace(ctx, r, run)
	} else {
		outcome, err = t.defragmentIfDue(ctx, r, run, v.Voters, now)
	}
	if w, waits := whyWaiting(err); waits { // a failure stays on record
		record.Outcome = "the defragmentation " + string(w)
		return record.Outcome, nil
	}
	if err != nil {
		record.Outcome, record.Err = "", err.Error()
		return "", fmt.Errorf("defragmenting etcd: %w", err)
	}
	if outcome != "" {
		record.Outcome, record.Err = outcome, ""
	}
	return outcome, nil
}

// defragmentIfDue makes one attempt for each opening of the window, and one in an hour near the quota. So neither a
// failure nor a busy database restarts the API server at every tick.
func (t Timer) defragmentIfDue(ctx context.Context, r *ownRenewal, run *phase.Runner, voters int, now *schedule.RenewalState) (string, error) {
	hours, _ := window.Parse(t.Config.DefragmentWindow) // LoadTimer has validated it
	hasWindow, sinceLast := t.Config.DefragmentWindow != "", now.At.Sub(now.Defragmentation.Began).Abs()
	open := hasWindow && hours.Contains(now.At) && sinceLast >= hours.Length()
	member, err := r.Etcd.MemberStatus(ctx, r.self.Name)
	if err != nil {
		if !open { // status reports a member that is down
			err = nil
		}
		return "", err
	}
	pressing := cannotWait(member) && voters >= controlplane.MinMastersToHarden // fewer masters cannot spare one
	wanted := worthARestart(member) && (hasWindow || pressing)
	switch {
	case wanted && (open || pressing && sinceLast >= attemptPause):
		return t.defragmentInTurn(ctx, r, run, member, now)
	case !wanted && (open || now.Defragmentation.Err != ""):
		size, free := units.Bytes(member.DBSize), units.Bytes(member.DBSize-member.DBInUse)
		return fmt.Sprintf("the database has %s, of which %s are free: left as it is", size, free), nil
	}
	return "", nil
}

// requireSpace is RequireSpaceToDefragment without the advice for an operator's command.
func (r *ownRenewal) requireSpace(ctx context.Context, member quorum.Status) error {
	err := controlplane.RequireSpaceToDefragment(ctx, r.Session, r.self, member)
	if refusal, is := errors.AsType[*failure.ConflictError](err); is {
		return errors.New(refusal.What + ": free some space there")
	}
	return err
}

func defragmented(before, after quorum.Status) string {
	return fmt.Sprintf("defragmented the database from %s to %s", units.Bytes(before.DBSize), units.Bytes(after.DBSize))
}

func (t Timer) defragmentInTurn(ctx context.Context, r *ownRenewal, run *phase.Runner, before quorum.Status, now *schedule.RenewalState) (string, error) {
	if err := state.RequireOurs(ctx, r.On(r.self.Name), t.Config.Cluster, false); err != nil {
		return "", err
	}
	if err := r.requireUnlocked(ctx); err != nil {
		return "", err
	}
	// The turn comes before the checks of health, which another master's turn would fail.
	working, end, err := t.TakeLongTurn(ctx, t.master())
	if err != nil {
		return "", err
	}
	defer end()
	all := r.findMasters(working)
	defer all.close()
	// All that can refuse comes before the lock. Each run that takes it replaces a journal of the host.
	if err := all.requireIdleAndHealthy(working); err != nil {
		return "", err
	}
	if err := all.requireComeback(working); err != nil {
		return "", err
	}
	if err := r.requireSpace(working, before); err != nil {
		return "", err
	}
	begin := func() error {
		now.Defragmentation = schedule.Defragmentation{Began: time.Now().UTC(), Err: schedule.Interrupted}
		return now.Write(t.State)
	}
	if err := all.workflow(begin).Run(working, r.Session, nil, run); err != nil {
		return "", err
	}
	after, err := r.Etcd.MemberStatus(working, r.self.Name)
	if err != nil {
		return "", err
	}
	phase.Pause(working, readmission)
	return defragmented(before, after), nil
}

// workflow needs no undo, wherever it is killed: the kubelet starts a new API server, and etcd replaces its file atomically.
//
// A master cannot drain itself on the balancers. But they send nobody to an API server that shuts down gracefully, and
// it tells its own clients to move. The next one cannot become ready while its member is blocked.
func (m *masters) workflow(begin func() error) session.Workflow {
	restartAPIServer := func(ctx context.Context) error {
		if err := begin(); err != nil {
			return err
		}
		return controlplane.ShutDownAPIServer(ctx, m.On(m.self.Name), m.self)
	}
	step := phase.Phase{
		Name: "defragment", Host: m.self.Name,
		Do: func(ctx context.Context) error {
			// A database in the page cache blocks its member for less time. Once the API server has stopped, there is no time to read it.
			_, _ = m.On(m.self.Name).Query(ctx, "sh", "-c", session.PreloadScript, "ha-install-preload", layout.EtcdMemberDir+"/snap/db")
			if err := m.requireIdleAndHealthy(ctx); err != nil { // an operator may have begun something before the lock
				return err
			}
			return m.member.defragment(ctx, restartAPIServer)
		},
		Gate:        []phase.Check{{Name: "all members to be healthy", Run: m.member.requireSpare}, gate.ComponentsHealthy(m.Session, m.self)},
		GateTimeout: timing.RestartTimeout,
	}
	return underLock(step)
}

// underLock runs one step with the host's lock, and gives it a journal.
func underLock(step phase.Phase) session.Workflow {
	return session.Workflow{Verb: timerVerb, Open: func(context.Context, *session.Session) (session.Job, error) {
		return session.Job{Stages: func() []phase.Stage { return []phase.Stage{phase.One(step)} }}, nil
	}}
}
