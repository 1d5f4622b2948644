package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/restore"
)

// rebuild rebuilds the cluster from one snapshot on the remaining masters.
func (rc *recovery) rebuild(ctx context.Context, run *phase.Runner) error {
	defer rc.TakeForSilent(nil) // a join must see an old member that returns
	var survivor snapshot.Kept
	if rc.way == WaySurvivor {
		if err := run.Run(ctx, []phase.Stage{phase.One(rc.snapshotSurvivor(&survivor))}); err != nil {
			return err
		}
	}
	if len(rc.offline)+len(rc.offlineErrs) > 0 {
		if err := run.Run(ctx, rc.removeOfflineSnapshots()); err != nil {
			return err
		}
	}
	r, err := rc.prepareRestore(ctx, survivor)
	if err != nil {
		return err
	}
	if err := r.Begin(ctx); err != nil {
		return err
	}
	r.CallerFinishes = rc.moved // migrate addresses does, once the pod network has the new addresses
	return run.Run(ctx, r.Stages())
}

// participates reports whether a host takes part in the rebuild. A master does if it is
// reachable and intact or, when resuming, if the interrupted recovery included it.
func (rc *recovery) participates(ih inventory.Host) bool {
	m := rc.seen[ih.Name]
	switch {
	case ih.Role != inventory.RoleControlPlane:
		return !slices.Contains(rc.outside, ih.Name)
	case rc.way == WayFinish:
		return rc.note.Includes(ih) && !slices.Contains(rc.facts.excluded, ih.Name)
	}
	return m.MissingFile == "" && m.Marker.CASHA256 != "" && rc.sick[ih.Name] == nil
}

// prepareRestore returns a restore for the remaining masters. survivor counts only for WaySurvivor.
func (rc *recovery) prepareRestore(ctx context.Context, survivor snapshot.Kept) (_ *restore.InPlace, err error) {
	all := backends{rc.Kit, rc.fullInventory}
	var reads sync.WaitGroup
	reads.Go(func() { rc.balancerFacts, _ = all.readFacts(ctx) }) // they only decide an order
	reads.Go(func() { rc.sickBalancers = spare.SickBalancers(ctx, rc.Session, all.balancers()) })
	reads.Wait()
	var source etcddata.Source
	switch {
	case rc.way == WayFinish:
		source = etcddata.SourceOfNote(*rc.note)
	case rc.way == WayBackup:
		source = *rc.backups.verified
	case survivor.OnMaster != nil:
		source = etcddata.SourceOnMaster(survivor.OnMaster, survivor.Path)
	default:
		if source, err = etcddata.VerifiedSource(ctx, survivor.Path, rc.Expected, rc.Cluster.Metadata.Name); err != nil {
			return nil, err
		}
	}
	source.Holders = rc.Session // a master that takes no part may have it too
	return rc.restoreFromSource(source, restore.Options{From: source.Dir, Expected: rc.Expected, Again: true, Backup: rc.Backup}), nil
}

func (rc *recovery) restoreFromSource(source etcddata.Source, o restore.Options) *restore.InPlace {
	here := rc.Only(rc.participates)
	r := &restore.InPlace{
		Rebuild: &etcddata.Rebuild{Kit: &node.Kit{Session: here}, Source: source},
		Options: o, Verb: "recover", FullCluster: rc.fullInventory, SourceIsCurrent: rc.way == WaySurvivor,
		Lost: rc.Lost, Outside: rc.outside, BeforeStop: rc.fenceOldCluster, Repaired: rc.withoutProgram,
	}
	if len(rc.facts.excluded) > 0 {
		r.PartialResume, r.BeforeStop = rc.note, rc.fenceExcluded
		here.ExpectMembers(rc.fullInventory)
	}
	for _, ih := range rc.fullInventory.Spec.Hosts {
		if _, in := here.Cluster.HostByName(ih.Name); !in {
			r.Skipped = append(r.Skipped, ih.Name)
		}
	}
	return r
}

// snapshotSurvivor takes the snapshot of the most advanced survivor, which keeps it.
func (rc *recovery) snapshotSurvivor(into *snapshot.Kept) phase.Phase {
	return phase.Phase{Name: "survivor", Do: func(ctx context.Context) (err error) {
		change := onmasters.Change{Name: "recover from a survivor", Rebuilds: true, NoQuorum: !rc.facts.full}
		*into, err = snapshot.BeforeChange(ctx, rc.Session, rc.Backup.BeforeRepair(), change, rc.offlineSource())
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%w\n%s", phase.Join(append(rc.offlineErrs, err)...), rc.noSurvivorAdvice())
		}
		return err
	}, Explain: phase.Explains(phase.Change{
		Kind: phase.ChangeRun, Name: "snapshot",
		Text: "of the most advanced member, to " + rc.Backup.Place(),
	})}
}

// noSurvivorAdvice lists the options left when no survivor's data is readable.
func (rc *recovery) noSurvivorAdvice() string {
	if rc.facts.backup == "" && rc.archive.log == nil && len(snapshot.Destinations(rc.Session, rc.Cluster.Spec.Backup.Copies)) > 0 {
		return "nothing was rebuilt, and all data is unchanged\nto abandon that data: --way backup looks for a backup at the destinations"
	}
	if rc.facts.backup == "" {
		return "nothing was rebuilt, and all data is unchanged; there is no intact backup"
	}
	return fmt.Sprintf("nothing was rebuilt, and all data is unchanged\n"+
		"to abandon that data: --way backup rebuilds the cluster from %s and loses all writes after %s",
		rc.facts.backup, rc.best.Time.UTC().Format(time.DateTime+"Z"))
}

// predictRestore returns the restore to plan. If the snapshot does not exist yet, it uses the
// status of the source member instead.
func (rc *recovery) predictRestore(ctx context.Context) (*restore.InPlace, error) {
	if rc.way != WaySurvivor {
		return rc.prepareRestore(ctx, snapshot.Kept{})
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
