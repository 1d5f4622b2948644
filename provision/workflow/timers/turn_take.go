package timers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// backUp takes a backup, copies it to the other masters and records it. It holds the turn meanwhile, so that none of
// them takes another for lack of this one.
func (k *tick) backUp(ctx context.Context, run *phase.Runner, d schedule.Decision) (outcome string, _ error) {
	if k.view.Holder != "" {
		return k.view.Holder + " is making the backup of this period", nil
	}
	turn, working, err := k.records.Take(ctx, k.view)
	if errors.Is(err, schedule.ErrTaken) {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	defer turn.End(ctx)
	setup := k.setup(ctx) // before the backup, which must not be older than the setup that its record names
	made, err := k.takeOrAdopt(working, run, d, turn)
	if lost := context.Cause(working); err != nil && errors.Is(lost, schedule.ErrLost) {
		err = errors.Join(lost, err)
	}
	if err != nil {
		return "", err
	}
	alone := k.copyToOthers(working, made)
	record := k.recordOf(made, d, setup)
	if err := turn.Record(working, record); err != nil {
		return "", err
	}
	k.state.Recorded, k.state.Last = record.Time, &record
	if d.Extra {
		k.state.Healed = k.now()
		phase.Tell(ctx, "the backup was taken out of turn, because "+d.Why)
	}
	for _, err := range alone {
		phase.Tell(ctx, fmt.Sprintf("%v; that master takes its own backup if fewer than two others have one", err))
	}
	return "made " + made.Path + k.lackOfSpace(record.Bytes), k.prune(ctx, k.store(), made, k.view.Self.Name)
}

// lackOfSpace is a suffix for the run's outcome if etcd's disk now lacks the space for a repair. That refuses no
// backup: space can be freed before a restore, but a missing backup is lost.
func (t ScheduledRun) lackOfSpace(database int64) string {
	free, err := diskspace.Free(filepath.Join(t.Root, kubehost.EtcdDir))
	needed := diskspace.ForRepairs(database)
	if err != nil || free >= needed { // status reports a disk that cannot be read
		return ""
	}
	return fmt.Sprintf("; warning: %s has %s free, and a restore needs %s: lower spec.backup.keep, or free space",
		kubehost.EtcdDir, units.Bytes(free), units.Bytes(needed))
}

// takeOrAdopt takes the period's backup, or adopts one that was taken but not recorded.
func (k *tick) takeOrAdopt(ctx context.Context, run *phase.Runner, d schedule.Decision, turn *schedule.Turn) (backup.Entry, error) {
	if d.Kind == schedule.Adopt {
		if e, found, err := k.unrecorded(ctx, d); found || err != nil {
			return e, err
		}
	}
	seal, err := k.seal(ctx)
	if err != nil {
		return backup.Entry{}, err
	}
	members := etcd.NewMembers(k.targets(), nil)
	defer members.Close()
	made, err := snapshot.TakeOnMaster(ctx, k.master(), members, k.Config.Cluster, k.Version, snapshot.Options{
		Directory: k.Config.Directory, Seal: seal, Prefer: k.view.Self.Name, Sure: turn.Held,
		Room:      func(size int64) error { return k.makeSpace(ctx, k.store(), size) },
		Scheduled: true, TakenBy: k.view.Self.Name, Extra: d.Extra,
	}, run)
	return backup.Entry{Path: made.Path, Manifest: made.Manifest}, err
}

// unrecorded returns this master's newest intact backup of the period.
func (k *tick) unrecorded(ctx context.Context, d schedule.Decision) (_ backup.Entry, found bool, _ error) {
	held, err := k.holdings(ctx)
	for _, s := range k.takenHere(held) {
		if s.Base.Manifest.Time.Before(d.Period) {
			break
		}
		if r, err := backup.Verify(ctx, s.Base.Path, backup.Expected{Cluster: k.Config.Cluster}); err != nil || r.Whole {
			return s.Base, r.Whole, err
		}
	}
	return backup.Entry{}, false, err
}

// targets returns the voters as this master reaches them: its own over loopback, the
// others at their addresses, all with its own certificate.
func (k *tick) targets() []etcd.Target {
	var targets []etcd.Target
	for _, m := range k.view.Voters {
		target := etcd.Target{
			Name: m.Name, PeerURL: m.PeerURL, ClientURL: m.ClientURL, RemoteURL: m.ClientURL, Dial: (&net.Dialer{}).DialContext,
			TLS: func(context.Context) (*tls.Config, error) { return k.tls, nil },
		}
		if m.ID == k.view.Self.ID {
			target.ClientURL = k.master().EtcdURL()
		}
		targets = append(targets, target)
	}
	return targets
}

func (k *tick) recordOf(made backup.Entry, d schedule.Decision, setup string) schedule.BackupRecord {
	record := schedule.RecordOf(made, k.view.Self.Name)
	record.ClusterID, record.Period, record.Setup = k.view.Cluster, d.Period, setup
	if d.Extra {
		record.First = k.view.Last.FirstOfPeriod()
	}
	return record
}
