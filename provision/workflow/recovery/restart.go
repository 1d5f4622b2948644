package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/timing"
)

// bringBack starts the members that are only stopped.
func (rc *recovery) bringBack() []phase.Stage {
	return append(rc.rollBack(rc.facts.oldQuorum || rc.facts.canRollBack), rc.restartUnresponsive()...)
}

// restartUnresponsive restarts the kubelet on masters that have data but whose etcd does
// not answer. For a rebuild, etcd only needs to run: takeOfflineSnapshots can snapshot it
// without quorum.
func (rc *recovery) restartUnresponsive() []phase.Stage {
	silent := slices.DeleteFunc(rc.unresponsive(), func(ih inventory.Host) bool { return rc.sick[ih.Name] != nil })
	if rc.way == WaySurvivor {
		silent = slices.DeleteFunc(silent, func(ih inventory.Host) bool { return rc.seen[ih.Name].Runs["etcd"] })
	}
	if len(silent) == 0 {
		return nil
	}
	return []phase.Stage{phase.InParallel(silent, func(ih inventory.Host) phase.Phase {
		return phase.Phase{
			Name: "wake", Host: ih.Name,
			Do: func(ctx context.Context) error {
				commands := [][]string{{"systemctl", "restart", "kubelet.service"}}
				if rc.way == WayBringBack { // delete the offline snapshot of an interrupted run
					commands = append(commands, []string{"rm", "-rf", offlineDir})
				}
				watch := diagnose.NewWatch(time.Now(), diagnose.Etcd)
				if err := system.RunAll(ctx, rc.On(ih.Name), commands...); err != nil {
					return err
				}
				waiting, cancel := phase.WithStallTimeout(ctx, etcdWakeTimeout, 0)
				defer cancel()
				if err := phase.Wait(waiting, rc.etcdAnswersAlone(ih, watch)); err != nil {
					rc.noteCrash(err)
					phase.Tell(ctx, fmt.Sprintf("%s: etcd does not come up with its existing data: %v", ih.Name, err))
				}
				return ctx.Err()
			},
			Explain: phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "which starts etcd with the data that are there"}),
		}
	})}
}

// etcdWakeTimeout is how long an etcd may take to come up alone, once it has loaded its database.
const etcdWakeTimeout = 2 * time.Minute

// etcdAnswersAlone waits until a host's etcd answers. For WaySurvivor it gives up early: an etcd
// that runs but stays silent is waiting for quorum.
func (rc *recovery) etcdAnswersAlone(ih inventory.Host, watch *diagnose.Watch) phase.Check {
	serves := gate.EtcdServes(rc.Session, ih)
	loading := gate.Loading(rc.Session, ih)
	var since time.Time
	var loaded int64
	return phase.Check{Name: serves.Name, Run: func(ctx context.Context) error {
		err := serves.Run(ctx)
		if err == nil {
			return nil
		}
		h := rc.On(ih.Name)
		if crash := watch.Check(ctx, h); crash != nil {
			return phase.Final(crash)
		}
		if rc.way != WaySurvivor {
			return err
		}
		f, failed := state.ProbeRestoreFacts(ctx, ih, h)
		switch {
		case failed != nil:
			return failed
		case !f.Runs["etcd"]:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > timing.LinkOf(ctx).Allow(aloneBudget, timing.RequestTrips):
			if m, _ := loading(ctx); m.Done > loaded { // one that cannot be measured counts as silent
				since, loaded = time.Now(), m.Done
				return err
			}
			return phase.Final(errors.New("it runs but does not answer: it has had no quorum since it started"))
		}
		return err
	}}
}

// aloneBudget is how long an etcd that needs no peers may take to answer.
const aloneBudget = 10 * time.Second
