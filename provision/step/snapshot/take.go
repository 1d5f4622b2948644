package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// Take backs up a running or degraded cluster. It leaves nothing on a host and takes no lock: a
// snapshot is consistent at one etcd revision, even during another operation.
func Take(ctx context.Context, s *session.Session, o Options, run *phase.Runner) (Result, error) {
	b := newClusterJob(s, o)
	steps := b.steps(b.resumeOrSnapshot)
	if len(o.Copies.To) > 0 {
		steps = append(steps, phase.Phase{Name: "copies", Do: func(ctx context.Context) error {
			o.Copies.Seal = o.Seal
			return sendCopies(ctx, s, b.result.Path, o.Copies)
		}})
	}
	return b.runAsPhases(ctx, run, steps)
}

// TakeOnMaster is Take for a program that runs on a master and has no session. version is
// the program's version. It sends no copies.
func TakeOnMaster(ctx context.Context, master Source, members *etcd.Members, cluster, version string, o Options, run *phase.Runner) (Result, error) {
	b := newJob(master, members, cluster, version, o)
	return b.runAsPhases(ctx, run, b.steps(b.snapshot))
}

// TakeInPhase takes a backup to this machine inside another workflow's phase, and reports under that phase.
func TakeInPhase(ctx context.Context, s *session.Session, o Options) (Result, error) {
	b := newClusterJob(s, o)
	b.locked = true
	result, err := b.runInPhase(ctx, b.steps(b.snapshot))
	if err == nil {
		o.sendAfterwards(ctx, s, result.Path, phase.Teller(ctx))
		// A killed run may have used another master.
		_ = s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
			return ferry.Remove(ctx, h, lockedTransit)
		})
	}
	return result, err
}

// BeforeOutage returns the consent to an outage that begins with a backup.
func BeforeOutage(o Options) *session.Outage {
	return &session.Outage{
		Backup:  Explain(o),
		Prepare: func(s *session.Session) { FetchAtEnd(s, o) },
		BackUp: func(ctx context.Context, s *session.Session) error {
			_, err := BeforeChange(ctx, s, o, onmasters.Change{Name: "restart of the only master", Reuse: time.Hour}, nil)
			return err
		},
	}
}

// Explain returns the plan entry for the backup that precedes a workflow.
func Explain(o Options) []phase.Change {
	text := "kept and verified in " + o.Directory + " on this machine"
	if o.LeaveOnMasters {
		text = "kept and verified in " + onmasters.KeptDir + " on the masters"
	}
	return []phase.Change{{Kind: phase.ChangeRun, Name: "snapshot of etcd", Text: text}}
}

// Size returns the bytes of the snapshot that a backup would take now, or 0 if no member can provide one.
func Size(now quorum.Verdict) int64 {
	sources, err := quorum.SnapshotSources(now)
	if err != nil {
		return 0
	}
	return sources[0].DBSize
}

// snapshot takes a snapshot from the best member. On failure it ranks the remaining
// members again and tries the next.
func (b *job) snapshot(ctx context.Context) error {
	failed := map[string]error{}
	hash := b.keeping == nil || !b.keeping.NoQuorum
	for {
		v := b.members.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Hash: hash, HashUpTo: etcd.LiveHashLimit, Inputs: true})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		gate.ReportVerdict(ctx, v, "snapshot", nil)
		from, err := nextSnapshotSource(v, b.options.Prefer, failed)
		if err != nil {
			return err
		}
		err = b.takeFrom(ctx, v, from)
		if err == nil && !b.manifest.Quorum {
			phase.Tell(ctx, fmt.Sprintf("warning: %s when the snapshot of %s was taken: the latest acknowledged writes may be missing; "+
				"the backup is marked as taken without quorum", v.State, from.Host))
		}
		if err == nil || ctx.Err() != nil || errors.As(err, new(*backup.LocalError)) {
			return err
		}
		failed[from.Host] = failure.OnHost(from.Host, err)
		phase.Tell(ctx, fmt.Sprintf("%v; trying another member", failed[from.Host]))
	}
}

// ErrNoSnapshot means that the snapshot failed on every eligible member.
var ErrNoSnapshot = errors.New("no member gave a snapshot")

// nextSnapshotSource returns the best member that has not failed yet. The member on host prefer
// comes first if it is a healthy follower.
func nextSnapshotSource(v quorum.Verdict, prefer string, failed map[string]error) (quorum.Member, error) {
	sources, err := quorum.SnapshotSources(v)
	if i := slices.IndexFunc(sources, func(m quorum.Member) bool { return m.Host == prefer && m.Healthy && !m.Leader }); i > 0 {
		sources[0], sources[i] = sources[i], sources[0]
	}
	for _, m := range sources {
		if failed[m.Host] == nil {
			return m, nil
		}
	}
	if len(failed) == 0 {
		return quorum.Member{}, err
	}
	var all []error
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, failed[name])
	}
	return quorum.Member{}, fmt.Errorf("%w:\n%w", ErrNoSnapshot, phase.Join(append(all, err)...))
}

// takeFrom takes the snapshot from one member, by the first way that its master allows: into a backup
// that stays there, into a file that is fetched at once, or as a stream from etcd.
func (b *job) takeFrom(ctx context.Context, v quorum.Verdict, from quorum.Member) error {
	b.suspended = false
	m := &b.manifest
	m.From, m.Quorum, m.Verdict, m.Members = from.Host, v.State.HasQuorum(), v.State, listMembers(v)
	var agreed *quorum.Hash
	var status *quorum.Status
	if from.Inputs != nil {
		agreed, status = from.Inputs.Hash, from.Inputs.Last
	}
	room := b.checkFreeSpace(from.DBSize)
	if room != nil && (b.keeping == nil || !b.options.LeaveOnMasters) {
		return room
	}
	if b.session == nil || status == nil {
		return b.stream(ctx, from.Host, agreed)
	}
	m.ClusterID, m.EtcdVersion, m.Member, m.Leader = status.ClusterID, status.Version, status.MemberID, status.Leader == status.MemberID
	if b.keeping != nil {
		err := b.keepSnapshot(ctx, from, agreed)
		if err == nil || ctx.Err() != nil {
			return err
		}
		phase.Tell(ctx, fmt.Sprintf("%s cannot keep the backup (%v), so this machine fetches it now", from.Host, err))
	}
	if room != nil {
		return room
	}
	size, err := b.saveForTransit(ctx, from)
	if err == nil {
		return b.throughTransit(ctx, size, agreed)
	}
	if ctx.Err() != nil {
		return err
	}
	phase.Tell(ctx, fmt.Sprintf("%s cannot save the snapshot (%v), so its etcd sends it uncompressed", from.Host, err))
	return b.stream(ctx, from.Host, agreed)
}

// stream reads the snapshot from etcd, whose file grows with every write until the stream ends.
func (b *job) stream(ctx context.Context, from string, agreed *quorum.Hash) error {
	stream, err := b.members.Snapshot(ctx, from)
	if err != nil {
		return err
	}
	phase.Expect(ctx, stream.Size)
	counted := phase.Count(ctx, stream)
	defer counted.Close()
	s, err := b.draft.WriteSnapshot(ctx, counted, agreed)
	if err != nil {
		phase.Expect(ctx, -stream.Size) // the next attempt adds its own full size
		return err
	}
	b.manifest.Snapshot, b.manifest.ClusterID, b.manifest.EtcdVersion = s, stream.Cluster, stream.Version
	b.manifest.Member, b.manifest.Leader = stream.Member, stream.Leader
	return nil
}

// Possible reports whether any member can provide a snapshot.
func Possible(now quorum.Verdict) bool {
	sources, err := quorum.SnapshotSources(now)
	return err == nil && len(sources) > 0
}
