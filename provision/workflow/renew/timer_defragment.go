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
)

// worthARestart is stricter than etcd defragment, which an operator has asked for.
func worthARestart(member quorum.Status) bool {
	return etcddata.WorthDefragmenting(member) && (member.DBSize-member.DBInUse >= leastFreed || member.Fullness() >= quorum.QuotaWarn)
}

// defragment brings now.Defragmentation up to date. It says nothing while the window is closed.
func (t Timer) defragment(ctx context.Context, run *phase.Runner, now *schedule.RenewalState) (outcome string, err error) {
	record := &now.Defragmentation
	hours, _ := window.Parse(t.Config.DefragmentWindow) // LoadTimer has validated it
	// One attempt for each opening, so that neither a failure nor a busy database restarts the API server at every tick.
	open := hours.Contains(now.At) && now.At.Sub(record.Began).Abs() >= hours.Length()
	if !open && record.Err == "" {
		return "", nil
	}
	t.Operation.Command += " (defragments etcd)" // for an operator who meets the lock
	r := t.connect(ctx)
	defer r.Close()
	member, err := r.Etcd.MemberStatus(ctx, r.self.Name)
	switch {
	case err == nil && !worthARestart(member):
		record.Err = ""
		outcome = fmt.Sprintf("the database has %s, of which %s are free: left as it is", units.Bytes(member.DBSize), units.Bytes(member.DBSize-member.DBInUse))
	case !open:
		return "", nil
	case err == nil:
		outcome, err = t.defragmentInTurn(ctx, r, run, member, now)
	}
	if w, waits := whyWaiting(err); waits { // a failure stays on record
		outcome, err = "the defragmentation "+string(w), nil
	}
	record.Outcome = outcome
	if err != nil {
		record.Err = err.Error()
		return outcome, fmt.Errorf("defragmenting etcd: %w", err)
	}
	return outcome, nil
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
	if err := controlplane.RequireSpaceToDefragment(working, r.Session, r.self, before); err != nil {
		if refusal, is := errors.AsType[*failure.ConflictError](err); is { // its advice is for an operator's command
			return "", errors.New(refusal.What + ": free some space there")
		}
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
	now.Defragmentation.Err = ""
	phase.Pause(working, readmission)
	return fmt.Sprintf("defragmented the database from %s to %s", units.Bytes(before.DBSize), units.Bytes(after.DBSize)), nil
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
	return session.Workflow{Verb: timerVerb, Open: func(context.Context, *session.Session) (session.Job, error) {
		return session.Job{Stages: func() []phase.Stage { return []phase.Stage{phase.One(step)} }}, nil
	}}
}
