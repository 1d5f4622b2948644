package recovery

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// AtNewAddresses is the part of a change of addresses that rebuilds etcd, or resumes that. Begin refuses while
// nothing has changed. Then must follow the steps that stop the masters and rewrite their files.
//
// A majority of the voters has every acknowledged write, and so has the most recent of their logs. The run
// therefore needs the whole logs of a majority. voters may be 0, to accept what any survivor has.
func AtNewAddresses(s *session.Session, o Options, voters int) (session.Job, error) {
	rc, err := newRecovery(s, o)
	if err != nil {
		return session.Job{}, err
	}
	rc.moved, rc.voters = true, voters
	var planned []phase.Stage
	return session.Job{
		Begin: func(ctx context.Context) (err error) {
			snapshot.FetchAtEnd(rc.Session, o.Backup)
			planned, err = rc.checkMove(ctx)
			return err
		},
		Preview: func(context.Context) ([]phase.Stage, error) { return planned, nil },
		Then:    rc.noLateRefusal(rc.move),
	}, nil
}

// checkMove returns the steps for a plan.
func (rc *recovery) checkMove(ctx context.Context) ([]phase.Stage, error) {
	if err := rc.assess(ctx); err != nil {
		return nil, err
	}
	if refusal := rc.requireMajority(rc.facts.restartable()); refusal != nil {
		return nil, refusal
	}
	if err := rc.checkApproved(); err != nil {
		return nil, err
	}
	r, err := rc.predictRestore(ctx)
	if err != nil {
		return nil, err
	}
	text := "rebuilt from the most recent log of a majority, with every acknowledged write; the old data is kept"
	if rc.voters == 0 {
		text = "rebuilt from the most recent log that is left, and may LACK acknowledged writes; the old data is kept"
	}
	return append(rc.repairSoftware(), phase.One(phase.Phase{
		Name: "rebuild", Do: func(context.Context) error { return session.ErrReadOnly },
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeMembership, Name: "etcd on " + strings.Join(inventory.HostNames(r.Cluster.ControlPlanes()), ", "), Text: text}),
	})), r.Begin(ctx)
}

func (rc *recovery) requireMajority(readable []string) *failure.ConflictError {
	if rc.way != WaySurvivor || 2*len(readable) > rc.voters {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("only %d of %d masters have readable etcd data: %s", len(readable), rc.voters, cmp.Or(strings.Join(readable, ", "), "none")),
		Why:  "the others may have acknowledged writes that these lack",
		Run:  "bring a majority back, and list them in the inventory. If they are lost for good: the same command with --accept-data-loss",
	}
}

func (rc *recovery) move(ctx context.Context, run *phase.Runner) error {
	if err := rc.assess(ctx); err != nil {
		return err
	}
	if repair := rc.repairSoftware(); len(repair) > 0 {
		if err := run.Run(ctx, repair); err != nil {
			return err
		}
	}
	if rc.way == WaySurvivor {
		if err := run.Run(ctx, rc.takeOfflineSnapshots()); err != nil {
			return err
		}
		if err := rc.assess(ctx); err != nil {
			return err
		}
	}
	best := cmp.Or(rc.bestOfflineSnapshot(), &offlineSnapshot{})
	compared := func(m recoveryMaster) bool {
		return m.readOffline && m.cluster == best.cluster && (m.termKnown || rc.voters < 2)
	}
	if few := rc.requireMajority(rc.facts.names(compared)); few != nil {
		return few
	}
	if !rc.way.rebuilds() {
		return nil
	}
	return rc.rebuild(ctx, run)
}
