package provision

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
	"github.com/ha-install/ha-install/provision/phase"
)

// survive takes the snapshot of the most advanced survivor.
func (rc *recovery) survive(into *string) phase.Phase {
	return phase.Phase{Name: "survivor", Do: func(ctx context.Context) error {
		var b Backed
		var err error
		if d := rc.mostRead(); d != nil {
			b, err = rc.backupOfRead(ctx, *d)
		} else {
			b, err = rc.backupTo(ctx, rc.Backup.beforeRepair())
		}
		*into = b.Path
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%w\n%s", phase.Join(append(rc.unread, err)...), rc.withoutSurvivor())
		}
		return err
	}, Explain: func(context.Context) ([]phase.Change, error) {
		return []phase.Change{{Kind: changeRun, Name: "snapshot", Text: "of the most advanced member, to " + rc.Backup.Directory}}, nil
	}}
}

// withoutSurvivor lists the options left when no survivor's data is readable.
func (rc *recovery) withoutSurvivor() string {
	if rc.facts.backup == "" {
		return "nothing was rebuilt, and all data is unchanged; there is no intact backup"
	}
	return fmt.Sprintf("nothing was rebuilt, and all data is unchanged\nto abandon that data: --way backup rebuilds the cluster from %s and loses all writes after %s", rc.facts.backup, rc.best.Time.UTC().Format(time.DateTime+"Z"))
}

// wake restarts the kubelet on masters that have data but whose etcd does not answer. For
// a rebuild, etcd only needs to run: readAll can snapshot it without quorum.
func (rc *recovery) wake() []phase.Stage {
	asleep := rc.silent()
	if rc.way == WaySurvivor {
		asleep = slices.DeleteFunc(asleep, func(ih inventory.Host) bool { return rc.seen[ih.Name].runs["etcd"] })
	}
	if len(asleep) == 0 {
		return nil
	}
	return []phase.Stage{phase.AtOnce(asleep, func(ih inventory.Host) phase.Phase {
		return phase.Phase{
			Name: "wake", Host: ih.Name,
			Do: func(ctx context.Context) error {
				h, err := rc.host(ih.Name)
				if err != nil {
					return err
				}
				commands := [][]string{{"systemctl", "restart", "kubelet.service"}}
				if rc.way == WayBringBack { // delete the offline snapshot of an interrupted run
					commands = append(commands, []string{"rm", "-rf", readDir})
				}
				if err := runAll(ctx, h, commands...); err != nil {
					return err
				}
				waiting, cancel := context.WithTimeout(ctx, wakeBudget)
				defer cancel()
				if err := phase.Wait(waiting, rc.upOrWaits(ih)); err != nil {
					phase.Tell(ctx, fmt.Sprintf("%s: etcd does not come up with its existing data: %v", ih.Name, err))
				}
				return ctx.Err()
			},
			Explain: func(context.Context) ([]phase.Change, error) {
				return []phase.Change{{Kind: changeRestart, Name: "kubelet", Text: "which starts etcd with the data that are there"}}, nil
			},
		}
	})}
}

// wakeBudget is how long an etcd may take to come up alone.
const wakeBudget = 2 * time.Minute

// bringBack starts the members that are only stopped.
func (rc *recovery) bringBack() []phase.Stage {
	return append(rc.takeBack(rc.facts.holds || rc.facts.back), rc.wake()...)
}

// together waits for the started members to reach quorum.
func (rc *recovery) together() []phase.Stage {
	gate := rc.quorumWith(etcd.Want{What: "brought back", NoSpace: true})
	return []phase.Stage{phase.One(phase.Phase{Name: "quorum", Gate: []phase.Check{gate}, GateTimeout: restartGate})}
}

// clean resets masters that returned with data of the old cluster, and moves that data
// aside. It first verifies the new cluster's quorum.
func (rc *recovery) clean() []phase.Stage {
	var returned []inventory.Host
	for i, ih := range rc.whole.ControlPlanes() {
		if rc.facts.masters[i].returned {
			returned = append(returned, ih)
		}
	}
	return []phase.Stage{
		phase.One(phase.Phase{Name: "quorum", Gate: []phase.Check{rc.newOneHolds(returned)}}),
		phase.AtOnce(returned, rc.resetNode),
		phase.AtOnce(returned, rc.disown),
	}
}

// newOneHolds verifies the rebuilt cluster's quorum, ignoring the returned masters.
func (rc *recovery) newOneHolds(returned []inventory.Host) phase.Check {
	return phase.Check{Name: "quorum of the rebuilt cluster", Run: func(ctx context.Context) error {
		here := rc.withOnly(func(ih inventory.Host) bool {
			return !slices.ContainsFunc(returned, func(r inventory.Host) bool { return r.Name == ih.Name })
		})
		v, err := here.members.Gate(ctx, etcd.Want{What: "before resetting members of the old cluster", NoSpace: true}, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		if v.ClusterID != rc.note.After {
			return phase.Final(fmt.Errorf("the masters belong to etcd cluster %s, not to the rebuilt cluster %s", v.ClusterID, rc.note.After))
		}
		tellVerdict(ctx, v, "before resetting members of the old cluster", nil)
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
		stages = append(rc.bringBack(), rc.together()...)
	case WayClean:
		stages = rc.clean()
	case WaySurvivor, WayBackup, WayFinish:
		r, err := rc.foresee(ctx)
		if err != nil {
			return nil, err
		}
		if err := r.begin(ctx); err != nil {
			return nil, err
		}
		if rc.way == WaySurvivor {
			var path string
			stages = slices.Concat(rc.wake(), rc.readAll(), []phase.Stage{phase.One(rc.survive(&path))}, rc.forget())
		}
		stages = append(stages, r.stages()...)
	}
	stages = append(stages, rc.giveUp()...)
	if bare := rc.facts.names(func(m recoverSeen) bool { return m.bare || m.returned }); len(bare) > 0 && len(rc.facts.without) == 0 {
		stages = append(stages, phase.One(phase.Phase{
			Name: "apply", Do: func(context.Context) error { return errReadOnly },
			Explain: func(context.Context) ([]phase.Change, error) {
				return []phase.Change{{Kind: changeMembership, Name: strings.Join(bare, ", "), Text: "join, by all that ha-install apply does"}}, nil
			},
		}))
	}
	return stages, nil
}

// foresee returns the restore to plan. If the snapshot does not exist yet, it uses the
// status of the source member instead.
func (rc *recovery) foresee(ctx context.Context) (*restore, error) {
	switch rc.way {
	case WayBackup:
		return rc.remake(ctx, rc.facts.backup)
	case WayFinish:
		return rc.remake(ctx, "")
	}
	m := backup.Manifest{Cluster: rc.Cluster.Metadata.Name, Time: time.Now()}
	for _, seen := range rc.seen { // fallback if the source member reports no version
		m.EtcdVersion = cmp.Or(m.EtcdVersion, seen.etcdutl)
	}
	source := restoreSource{dir: rc.Backup.Directory}
	if sources, err := etcd.SnapshotSources(rc.now); err == nil {
		best := sources[0]
		source.size, m.EtcdVersion = best.DBSize, best.Version
		if best.Inputs != nil && best.Inputs.Last != nil {
			m.ClusterID, m.Snapshot.Revision = best.Inputs.Last.ClusterID, best.Inputs.Last.Revision
		}
	}
	source.m = m
	return rc.remakeFrom(source, RestoreOptions{Again: true, Backup: rc.Backup}), nil
}
