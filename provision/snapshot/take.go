package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
)

// Take backs up a running or degraded cluster. It changes no host and takes no lock: a
// snapshot is consistent at one etcd revision, even during another operation.
func Take(ctx context.Context, s *session.Session, o Options, run *phase.Runner) (Result, error) {
	b := newClusterJob(s, o)
	steps := b.steps(b.snapshot)
	if len(o.Copies.To) > 0 {
		steps = append(steps, phase.Phase{Name: "copies", Do: func(ctx context.Context) error {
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

// TakeInPhase takes a backup inside another workflow's phase and reports under that phase.
func TakeInPhase(ctx context.Context, s *session.Session, o Options) (Result, error) {
	b := newClusterJob(s, o)
	return b.runInPhase(ctx, b.steps(b.snapshot))
}

// BeforeOutage returns the consent to an outage that begins with a backup.
func BeforeOutage(o Options) *session.Outage {
	return &session.Outage{Backup: Explain(o), BackUp: func(ctx context.Context, s *session.Session) error {
		_, err := TakeInPhase(ctx, s, o)
		return err
	}}
}

// Explain returns the plan entry for the backup that precedes a workflow.
func Explain(o Options) []phase.Change {
	return []phase.Change{{
		Kind: phase.ChangeRun, Name: "snapshot of etcd",
		Text: "kept and verified in " + o.Directory + " on this machine",
	}}
}

// snapshot takes a snapshot from the best member. On failure it ranks the remaining
// members again and tries the next.
func (b *job) snapshot(ctx context.Context) error {
	failed := map[string]error{}
	for {
		v := b.members.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Hash: true, Inputs: true})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		gate.ReportVerdict(ctx, v, "snapshot", nil)
		from, err := nextSnapshotSource(v, b.options.Prefer, failed)
		if err != nil {
			return err
		}
		if err = b.checkFreeSpace(from.DBSize); err == nil {
			err = b.takeFrom(ctx, v, from)
		}
		var local *backup.LocalError
		if err == nil || ctx.Err() != nil || errors.As(err, &local) {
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

// takeFrom takes the snapshot from one member.
func (b *job) takeFrom(ctx context.Context, v quorum.Verdict, from quorum.Member) error {
	stream, err := b.members.Snapshot(ctx, from.Host)
	if err != nil {
		return err
	}
	phase.Expect(ctx, stream.Size)
	counted := phase.Count(ctx, stream)
	defer counted.Close()
	var agreed *quorum.Hash
	if from.Inputs != nil {
		agreed = from.Inputs.Hash
	}
	s, err := b.draft.WriteSnapshot(ctx, counted, agreed)
	if err != nil {
		phase.Expect(ctx, -stream.Size) // the next attempt adds its own full size
		return err
	}
	b.manifest.Snapshot, b.manifest.ClusterID, b.manifest.EtcdVersion = s, stream.Cluster, stream.Version
	b.manifest.From, b.manifest.Member, b.manifest.Leader = from.Host, stream.Member, stream.Leader
	b.manifest.Quorum, b.manifest.Verdict, b.manifest.Members = v.State.HasQuorum(), v.State, listMembers(v)
	if !b.manifest.Quorum {
		phase.Tell(ctx, fmt.Sprintf("warning: %s when the snapshot of %s was taken: the latest acknowledged writes may be missing; the backup is marked as taken without quorum", v.State, from.Host))
	}
	return nil
}

// Possible reports whether any member can provide a snapshot.
func Possible(now quorum.Verdict) bool {
	sources, err := quorum.SnapshotSources(now)
	return err == nil && len(sources) > 0
}
