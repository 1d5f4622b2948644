package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates"
)

// Options set where a backup is stored and who can decrypt its keys.
type Options struct {
	Directory string      // local; holds one subdirectory per cluster
	Seal      backup.Seal // if empty, the backup omits the keys
	// keysOptional omits the keys instead of failing when they cannot be read.
	keysOptional bool
	Copies       CopyOptions // where to send copies
	// Spare is the number of bytes to leave free for other users of the disk.
	Spare int64
	// Room replaces the free space check in tests.
	Room func(needed int64) error
	// Prefer names the host to snapshot first, if its member is a healthy follower.
	Prefer string
	// Scheduled marks the backup as scheduled in its manifest.
	Scheduled bool
	// Sure, if set, runs just before the backup is committed. An error discards the backup.
	Sure func(context.Context) error
}

// BeforeRepair makes the keys optional. Before a repair the snapshot is what matters, and
// unreadable keys must not block it.
func (o Options) BeforeRepair() Options {
	o.keysOptional = true
	return o
}

// Result describes a completed backup.
type Result struct {
	Path     string          `json:"path"`
	Manifest backup.Manifest `json:"manifest"`
}

// Take backs up a running or degraded cluster. It changes no host and takes no lock: a
// snapshot is consistent at one etcd revision, even during another operation.
func Take(ctx context.Context, s *session.Session, o Options, run *phase.Runner) (Result, error) {
	b := NewClusterJob(s, o)
	steps := b.Steps(b.snapshot)
	if len(o.Copies.To) > 0 {
		steps = append(steps, phase.Phase{Name: "copies", Do: func(ctx context.Context) error {
			return sendCopies(ctx, s, b.Result.Path, o.Copies)
		}})
	}
	return b.runAsPhases(ctx, run, steps)
}

// TakeOnMaster is Take for a program that runs on a master and has no session. version is
// the program's version. It sends no copies.
func TakeOnMaster(ctx context.Context, master Source, members *etcd.Members, cluster, version string, o Options, run *phase.Runner) (Result, error) {
	b := NewJob(master, members, cluster, version, o)
	return b.runAsPhases(ctx, run, b.Steps(b.snapshot))
}

// TakeInPhase takes a backup inside another workflow's phase and reports under that phase.
func TakeInPhase(ctx context.Context, s *session.Session, o Options) (Result, error) {
	b := NewClusterJob(s, o)
	return b.runInPhase(ctx, b.Steps(b.snapshot))
}

// Explain returns the plan entry for the backup that precedes a workflow.
func Explain(o Options) []phase.Change {
	return []phase.Change{{Kind: phase.ChangeRun, Name: "snapshot of etcd", Text: "kept and verified in " + o.Directory + " on this machine"}}
}

// Job is a backup in progress.
type Job struct {
	Source
	members  *etcd.Members
	options  Options
	store    backup.Store
	Draft    *backup.Draft // nil until begin
	began    time.Time
	Manifest backup.Manifest
	Result   Result
}

func NewClusterJob(s *session.Session, o Options) *Job {
	return NewJob(overSSH{s}, s.Etcd, s.Cluster.Metadata.Name, s.Operation.Version, o)
}

func NewJob(of Source, members *etcd.Members, cluster, version string, o Options) *Job {
	return &Job{Source: of, members: members, options: o, store: backup.In(o.Directory, cluster), began: time.Now(), Manifest: backup.Manifest{Cluster: cluster, Program: version, Scheduled: o.Scheduled}}
}

// Close removes an uncommitted draft.
func (b *Job) Close() {
	if b.Draft != nil {
		_ = b.Draft.Close() // on failure, the next backup removes it
	}
}

// steps lists the steps of a backup. snapshot writes the snapshot into the draft.
func (b *Job) Steps(snapshot func(context.Context) error) []phase.Phase {
	return []phase.Phase{
		{Name: "begin", Do: b.begin},
		{Name: "snapshot", Do: snapshot},
		{Name: "keys", Do: b.keys},
		{Name: "keep", Do: b.commit},
	}
}

// runAsPhases reports each step as a phase. It returns a committed backup even if a later
// step fails.
func (b *Job) runAsPhases(ctx context.Context, run *phase.Runner, steps []phase.Phase) (Result, error) {
	defer b.Close()
	var stages []phase.Stage
	for _, step := range steps {
		stages = append(stages, phase.One(step))
	}
	err := run.Run(ctx, stages)
	return b.Result, err
}

// runInPhase reports all steps under the caller's phase.
func (b *Job) runInPhase(ctx context.Context, steps []phase.Phase) (Result, error) {
	defer b.Close()
	for _, step := range steps {
		if err := step.Do(ctx); err != nil {
			return Result{}, err
		}
	}
	return b.Result, nil
}

// begin removes the drafts of interrupted runs and creates a new one.
func (b *Job) begin(ctx context.Context) error {
	swept, err := b.store.Sweep()
	if err != nil {
		return err
	}
	for _, dir := range swept.Removed {
		phase.Tell(ctx, "removed "+dir+": left by an interrupted run")
	}
	for _, dir := range swept.Held {
		phase.Tell(ctx, dir+": in use by another run; this run takes its own backup")
	}
	for _, dir := range swept.Strange {
		phase.Tell(ctx, "warning: "+dir+" looks like an interrupted backup, but contains other files; it was left alone")
	}
	b.Draft, err = b.store.Begin(b.began)
	return err
}

// snapshot takes a snapshot from the best member. On failure it ranks the remaining
// members again and tries the next.
func (b *Job) snapshot(ctx context.Context) error {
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
		if err = b.CheckFreeSpace(from.DBSize); err == nil {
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

// CheckFreeSpace checks that there is free space to back up a database of dbSize bytes.
func (b *Job) CheckFreeSpace(dbSize int64) error {
	room := b.options.Room
	if room == nil {
		room = b.store.CheckSpace
	}
	return room(backupSpaceNeeded(dbSize) + b.options.Spare)
}

// backupSpaceNeeded estimates the bytes needed to back up a database of dbSize bytes.
func backupSpaceNeeded(dbSize int64) int64 { return dbSize + dbSize/10 + 1<<20 }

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
func (b *Job) takeFrom(ctx context.Context, v quorum.Verdict, from quorum.Member) error {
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
	s, err := b.Draft.WriteSnapshot(ctx, counted, agreed)
	if err != nil {
		phase.Expect(ctx, -stream.Size) // the next attempt adds its own full size
		return err
	}
	b.Manifest.Snapshot, b.Manifest.ClusterID, b.Manifest.EtcdVersion = s, stream.Cluster, stream.Version
	b.Manifest.From, b.Manifest.Member, b.Manifest.Leader = from.Host, stream.Member, stream.Leader
	b.Manifest.Quorum, b.Manifest.Verdict, b.Manifest.Members = v.State.HasQuorum(), v.State, ListMembers(v)
	if !b.Manifest.Quorum {
		phase.Tell(ctx, fmt.Sprintf("warning: %s when the snapshot of %s was taken: the latest acknowledged writes may be missing; the backup is marked as taken without quorum", v.State, from.Host))
	}
	return nil
}

func ListMembers(v quorum.Verdict) []backup.Member {
	members := []backup.Member{}
	for _, m := range v.Members {
		if m.Role != quorum.NoRole {
			members = append(members, backup.Member{ID: m.ID, Name: m.Name, PeerURL: m.PeerURL, Role: m.Role, State: m.State})
		}
	}
	return members
}

// noKeysWarning is the warning for a backup without keys.
const noKeysWarning = `warning: the backup holds no keys: neither the CA set nor the encryption-at-rest key
you can restore it only while one of these masters still has its /etc/kubernetes; if all
masters are lost, the cluster's certificates cannot be renewed and its Secrets cannot be read
list age recipients in spec.backup.recipients, or give --recipient, --recipients-file or --passphrase-file,
to include the keys, encrypted`

// keys adds the CA set and the encryption-at-rest key to the backup, encrypted.
func (b *Job) keys(ctx context.Context) error {
	b.Manifest.KubernetesVersion = b.RunningVersion(ctx, b.Manifest.From)
	if b.options.Seal.None() {
		phase.Tell(ctx, noKeysWarning)
		b.Manifest.CASHA256 = b.CAFingerprint(ctx)
		return nil
	}
	found, err := b.CommonSecrets(ctx)
	if err != nil && ctx.Err() == nil && b.options.keysOptional {
		phase.Tell(ctx, fmt.Sprintf("warning: the backup holds no keys, because reading them failed: %v", err))
		b.Manifest.CASHA256 = b.CAFingerprint(ctx)
		return nil
	}
	if err != nil {
		return err
	}
	b.Manifest.CASHA256 = found.CA.Fingerprint()
	k, err := b.Draft.WriteKeys(append(found.CA.Files(), templates.EncryptionFile(found.Encryption)), b.options.Seal)
	if err == nil {
		b.Manifest.Keys = &k
	}
	return err
}

// commit commits the draft under its final name.
func (b *Job) commit(ctx context.Context) error {
	b.Manifest.Took = units.Seconds(time.Since(b.began).Round(time.Millisecond))
	if b.options.Sure != nil {
		if err := b.options.Sure(ctx); err != nil {
			return err
		}
	}
	path, err := b.Draft.Commit(b.Manifest)
	if err != nil {
		return err
	}
	e := backup.Read(path)
	if e.Err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(path, backup.ManifestFile), e.Err)
	}
	b.Result = Result{Path: path, Manifest: e.Manifest}
	phase.TellData(ctx, b.Result.String(), phase.Data{"backup": b.Result})
	return nil
}

// String summarizes the backup in a few lines.
func (b Result) String() string {
	m := b.Manifest
	role, label := "follower", string(m.Verdict)
	if m.Leader {
		role = "leader"
	}
	if !m.Quorum {
		label += ", WITHOUT QUORUM"
	}
	text := fmt.Sprintf("backup    %s\nsnapshot  %s, revision %d, %d keys, from %s (%s), %s", b.Path, units.Bytes(m.Snapshot.Bytes), m.Snapshot.Revision, m.Snapshot.Keys, m.From, role, label)
	if h := m.Snapshot.Hash; h != nil {
		text += fmt.Sprintf("\nproved    read back and opened; its data at revision %d matches what the members serve (hash %08x)", h.Revision, h.Sum)
	} else {
		text += "\nproved    read back and opened; not compared with what the members serve: they did not answer, or had compacted that revision"
	}
	if m.Keys == nil {
		return text + "\nkeys      none"
	}
	return text + fmt.Sprintf("\nkeys      the CA set and the encryption-at-rest key, encrypted for %s", strings.Join(m.Keys.SealedFor, ", "))
}

// Possible reports whether any member can provide a snapshot.
func Possible(now quorum.Verdict) bool {
	sources, err := quorum.SnapshotSources(now)
	return err == nil && len(sources) > 0
}
