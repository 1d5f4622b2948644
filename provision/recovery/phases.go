package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates/timing"
)

// snapshotSurvivor takes the snapshot of the most advanced survivor.
func (rc *recovery) snapshotSurvivor(into *string) phase.Phase {
	return phase.Phase{Name: "survivor", Do: func(ctx context.Context) error {
		var b snapshot.Result
		var err error
		if d := rc.bestOfflineSnapshot(); d != nil {
			b, err = rc.backupFromOffline(ctx, *d)
		} else {
			b, err = snapshot.TakeInPhase(ctx, rc.Session, rc.Backup.BeforeRepair())
		}
		*into = b.Path
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%w\n%s", phase.Join(append(rc.offlineErrs, err)...), rc.noSurvivorAdvice())
		}
		return err
	}, Explain: func(context.Context) ([]phase.Change, error) {
		return []phase.Change{{Kind: phase.ChangeRun, Name: "snapshot", Text: "of the most advanced member, to " + rc.Backup.Directory}}, nil
	}}
}

// noSurvivorAdvice lists the options left when no survivor's data is readable.
func (rc *recovery) noSurvivorAdvice() string {
	if rc.facts.backup == "" {
		return "nothing was rebuilt, and all data is unchanged; there is no intact backup"
	}
	return fmt.Sprintf("nothing was rebuilt, and all data is unchanged\nto abandon that data: --way backup rebuilds the cluster from %s and loses all writes after %s", rc.facts.backup, rc.best.Time.UTC().Format(time.DateTime+"Z"))
}

// restartUnresponsive restarts the kubelet on masters that have data but whose etcd does not answer. For
// a rebuild, etcd only needs to run: takeOfflineSnapshots can snapshot it without quorum.
func (rc *recovery) restartUnresponsive() []phase.Stage {
	silent := rc.unresponsive()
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
				h, err := rc.Host(ih.Name)
				if err != nil {
					return err
				}
				commands := [][]string{{"systemctl", "restart", "kubelet.service"}}
				if rc.way == WayBringBack { // delete the offline snapshot of an interrupted run
					commands = append(commands, []string{"rm", "-rf", offlineDir})
				}
				if err := system.RunAll(ctx, h, commands...); err != nil {
					return err
				}
				waiting, cancel := context.WithTimeout(ctx, etcdWakeTimeout)
				defer cancel()
				if err := phase.Wait(waiting, rc.etcdAnswersAlone(ih)); err != nil {
					phase.Tell(ctx, fmt.Sprintf("%s: etcd does not come up with its existing data: %v", ih.Name, err))
				}
				return ctx.Err()
			},
			Explain: func(context.Context) ([]phase.Change, error) {
				return []phase.Change{{Kind: phase.ChangeRestart, Name: "kubelet", Text: "which starts etcd with the data that are there"}}, nil
			},
		}
	})}
}

// etcdWakeTimeout is how long an etcd may take to come up alone.
const etcdWakeTimeout = 2 * time.Minute

// bringBack starts the members that are only stopped.
func (rc *recovery) bringBack() []phase.Stage {
	return append(rc.rollBack(rc.facts.oldQuorum || rc.facts.canRollBack), rc.restartUnresponsive()...)
}

// awaitQuorum waits for the started members to reach quorum.
func (rc *recovery) awaitQuorum(what string) []phase.Stage {
	check := gate.QuorumWith(rc.Session, quorum.Want{What: what, NoSpace: true})
	return []phase.Stage{phase.One(phase.Phase{Name: "quorum", Gate: []phase.Check{check}, GateTimeout: timing.RestartTimeout})}
}

// resetReturned resets masters that returned with data of the old cluster, and moves that data
// aside. It first verifies the new cluster's quorum.
func (rc *recovery) resetReturned() []phase.Stage {
	var returned []inventory.Host
	for i, ih := range rc.fullInventory.ControlPlanes() {
		if rc.facts.masters[i].returned {
			returned = append(returned, ih)
		}
	}
	return []phase.Stage{
		phase.One(phase.Phase{Name: "quorum", Gate: []phase.Check{rc.newClusterHasQuorum(returned)}}),
		rc.AtOnce(returned, node.Reset),
		rc.AtOnce(returned, node.Unmark),
	}
}

// newClusterHasQuorum verifies the rebuilt cluster's quorum, ignoring the returned masters.
func (rc *recovery) newClusterHasQuorum(returned []inventory.Host) phase.Check {
	return phase.Check{Name: "quorum of the rebuilt cluster", Run: func(ctx context.Context) error {
		here := rc.Only(func(ih inventory.Host) bool {
			return !slices.ContainsFunc(returned, func(r inventory.Host) bool { return r.Name == ih.Name })
		})
		v, err := here.Etcd.Gate(ctx, quorum.Want{What: "before resetting members of the old cluster", NoSpace: true}, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		if v.ClusterID != rc.note.After {
			return phase.Final(fmt.Errorf("the masters belong to etcd cluster %s, not to the rebuilt cluster %s", v.ClusterID, rc.note.After))
		}
		gate.ReportVerdict(ctx, v, "before resetting members of the old cluster", nil)
		return nil
	}}
}

// preview returns the steps of the chosen way, for a plan.
func (rc *recovery) preview(ctx context.Context) ([]phase.Stage, error) {
	if rc.planned != nil {
		*rc.planned = rc.way
	}
	var stages []phase.Stage
	switch rc.way {
	case WayBringBack:
		stages = append(rc.bringBack(), rc.awaitQuorum("brought back")...)
	case WayClean:
		stages = rc.resetReturned()
	case WaySurvivor, WayBackup, WayFinish:
		r, err := rc.predictRestore(ctx)
		if err != nil {
			return nil, err
		}
		if err := r.Begin(ctx); err != nil {
			return nil, err
		}
		if rc.way == WaySurvivor {
			var path string
			stages = slices.Concat(
				rc.restartUnresponsive(),
				rc.takeOfflineSnapshots(),
				[]phase.Stage{phase.One(rc.snapshotSurvivor(&path))},
				rc.removeOfflineSnapshots(),
			)
		}
		stages = append(stages, r.Stages()...)
	}
	stages = append(stages, rc.abandonIfQuorate()...)
	if bare := rc.facts.names(func(m recoveryMaster) bool { return m.bare || m.returned }); len(bare) > 0 && len(rc.facts.excluded) == 0 {
		stages = append(stages, phase.One(phase.Phase{
			Name: "apply", Do: func(context.Context) error { return session.ErrReadOnly },
			Explain: func(context.Context) ([]phase.Change, error) {
				return []phase.Change{{Kind: phase.ChangeMembership, Name: strings.Join(bare, ", "), Text: "join, by all that ha-install apply does"}}, nil
			},
		}))
	}
	return stages, nil
}

// predictRestore returns the restore to plan. If the snapshot does not exist yet, it uses the
// status of the source member instead.
func (rc *recovery) predictRestore(ctx context.Context) (*restore.InPlace, error) {
	switch rc.way {
	case WayBackup:
		return rc.prepareRestore(ctx, rc.facts.backup)
	case WayFinish:
		return rc.prepareRestore(ctx, "")
	}
	m := backup.Manifest{Cluster: rc.Cluster.Metadata.Name, Time: time.Now()}
	for _, seen := range rc.seen { // fallback if the source member reports no version
		m.EtcdVersion = cmp.Or(m.EtcdVersion, seen.Etcdutl)
	}
	source := etcddata.Source{Dir: rc.Backup.Directory}
	if sources, err := quorum.SnapshotSources(rc.verdict); err == nil {
		best := sources[0]
		source.Size, m.EtcdVersion = best.DBSize, best.Version
		if best.Inputs != nil && best.Inputs.Last != nil {
			m.ClusterID, m.Snapshot.Revision = best.Inputs.Last.ClusterID, best.Inputs.Last.Revision
		}
	}
	source.Manifest = m
	return rc.restoreFromSource(source, restore.Options{Again: true, Backup: rc.Backup}), nil
}
