package provision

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
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates"
)

// BackupOptions set where a backup is stored and who can decrypt its keys.
type BackupOptions struct {
	Directory string      // local; holds one subdirectory per cluster
	Seal      backup.Seal // if empty, the backup omits the keys
	// keysIfAny omits the keys instead of failing when they cannot be read.
	keysIfAny bool
	Copies    CopyOptions // where to send copies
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

// beforeRepair makes the keys optional. Before a repair the snapshot is what matters, and
// unreadable keys must not block it.
func (o BackupOptions) beforeRepair() BackupOptions {
	o.keysIfAny = true
	return o
}

// Backed describes a completed backup.
type Backed struct {
	Path     string          `json:"path"`
	Manifest backup.Manifest `json:"manifest"`
}

// Backup backs up a running or degraded cluster. It changes no host and takes no lock: a
// snapshot is consistent at one etcd revision, even during another operation.
func Backup(ctx context.Context, s *Site, o BackupOptions, run *phase.Runner) (Backed, error) {
	b := s.newBacking(o)
	if len(o.Copies.To) > 0 {
		b.last = append(b.last, backupStep{"copies", func(ctx context.Context) error { return s.sendCopies(ctx, b.done.Path, o.Copies) }})
	}
	return b.run(ctx, run)
}

func (b *backing) run(ctx context.Context, run *phase.Runner) (Backed, error) {
	defer b.close()
	var stages []phase.Stage
	for _, step := range b.steps() {
		stages = append(stages, phase.One(phase.Phase{Name: step.name, Do: step.do}))
	}
	err := run.Run(ctx, stages)
	return b.done, err
}

// backupTo takes a backup inside another workflow's phase and reports under that phase.
func (s *Site) backupTo(ctx context.Context, o BackupOptions) (Backed, error) {
	b := s.newBacking(o)
	defer b.close()
	for _, step := range b.steps() {
		if err := step.do(ctx); err != nil {
			return Backed{}, err
		}
	}
	return b.done, nil
}

// explainBackup returns the plan entry for the backup that precedes a workflow.
func explainBackup(o BackupOptions) []phase.Change {
	return []phase.Change{{Kind: changeRun, Name: "snapshot of etcd", Text: "kept and verified in " + o.Directory + " on this machine"}}
}

// backing is a backup in progress.
type backing struct {
	origin
	members *etcd.Members
	options BackupOptions
	store   backup.Store
	draft   *backup.Draft // nil until begin
	began   time.Time
	m       backup.Manifest
	done    Backed
	last    []backupStep // run after the commit
	// given, if set, supplies the snapshot instead of a running member.
	given func(context.Context) error
}

func (s *Site) newBacking(o BackupOptions) *backing {
	return newBacking(overSSH{s}, s.members, s.Cluster.Metadata.Name, s.Operation.Version, o)
}

func newBacking(of origin, members *etcd.Members, cluster, version string, o BackupOptions) *backing {
	return &backing{origin: of, members: members, options: o, store: backup.In(o.Directory, cluster), began: time.Now(), m: backup.Manifest{Cluster: cluster, Program: version, Scheduled: o.Scheduled}}
}

// close removes an uncommitted draft.
func (b *backing) close() {
	if b.draft != nil {
		_ = b.draft.Close() // on failure, the next backup removes it
	}
}

// backupStep is a part of a backup.
type backupStep struct {
	name string
	do   func(context.Context) error
}

func (b *backing) steps() []backupStep {
	return append([]backupStep{{"begin", b.begin}, {"snapshot", b.snapshot}, {"keys", b.keys}, {"keep", b.keep}}, b.last...)
}

// begin removes the drafts of interrupted runs and creates a new one.
func (b *backing) begin(ctx context.Context) error {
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
	b.draft, err = b.store.Begin(b.began)
	return err
}

// snapshot takes a snapshot from the best member. On failure it ranks the remaining
// members again and tries the next.
func (b *backing) snapshot(ctx context.Context) error {
	if b.given != nil {
		return b.given(ctx)
	}
	failed := map[string]error{}
	for {
		v := b.members.Judge(ctx, etcd.Options{ReadOnly: true, Hash: true, Inputs: true})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		tellVerdict(ctx, v, "snapshot", nil)
		from, err := nextSource(v, b.options.Prefer, failed)
		if err != nil {
			return err
		}
		if err = b.hasRoom(from.DBSize); err == nil {
			err = b.takeFrom(ctx, v, from)
		}
		var local *backup.LocalError
		if err == nil || ctx.Err() != nil || errors.As(err, &local) {
			return err
		}
		failed[from.Host] = onHost(from.Host, err)
		phase.Tell(ctx, fmt.Sprintf("%v; trying another member", failed[from.Host]))
	}
}

// hasRoom checks that there is free space to back up a database of dbSize bytes.
func (b *backing) hasRoom(dbSize int64) error {
	room := b.options.Room
	if room == nil {
		room = b.store.Room
	}
	return room(roomFor(dbSize) + b.options.Spare)
}

// roomFor estimates the bytes needed to back up a database of dbSize bytes.
func roomFor(dbSize int64) int64 { return dbSize + dbSize/10 + 1<<20 }

// errNoSnapshot means that the snapshot failed on every eligible member.
var errNoSnapshot = errors.New("no member gave a snapshot")

// nextSource returns the best member that has not failed yet. The member on host prefer
// comes first if it is a healthy follower.
func nextSource(v etcd.Verdict, prefer string, failed map[string]error) (etcd.Member, error) {
	sources, err := etcd.SnapshotSources(v)
	if i := slices.IndexFunc(sources, func(m etcd.Member) bool { return m.Host == prefer && m.Healthy && !m.Leader }); i > 0 {
		sources[0], sources[i] = sources[i], sources[0]
	}
	for _, m := range sources {
		if failed[m.Host] == nil {
			return m, nil
		}
	}
	if len(failed) == 0 {
		return etcd.Member{}, err
	}
	var all []error
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, failed[name])
	}
	return etcd.Member{}, fmt.Errorf("%w:\n%w", errNoSnapshot, phase.Join(append(all, err)...))
}

// takeFrom takes the snapshot from one member.
func (b *backing) takeFrom(ctx context.Context, v etcd.Verdict, from etcd.Member) error {
	stream, err := b.members.Snapshot(ctx, from.Host)
	if err != nil {
		return err
	}
	phase.Expect(ctx, stream.Size)
	counted := phase.Count(ctx, stream)
	defer counted.Close()
	var agreed *etcd.Hash
	if from.Inputs != nil {
		agreed = from.Inputs.Hash
	}
	s, err := b.draft.WriteSnapshot(ctx, counted, agreed)
	if err != nil {
		phase.Expect(ctx, -stream.Size) // the next attempt adds its own full size
		return err
	}
	b.m.Snapshot, b.m.ClusterID, b.m.EtcdVersion = s, stream.Cluster, stream.Version
	b.m.From, b.m.Member, b.m.Leader = from.Host, stream.Member, stream.Leader
	b.m.Quorum, b.m.Verdict, b.m.Members = v.State.HasQuorum(), v.State, listMembers(v)
	if !b.m.Quorum {
		phase.Tell(ctx, fmt.Sprintf("warning: %s when the snapshot of %s was taken: the latest acknowledged writes may be missing; the backup is marked as taken without quorum", v.State, from.Host))
	}
	return nil
}

func listMembers(v etcd.Verdict) []backup.Member {
	members := []backup.Member{}
	for _, m := range v.Members {
		if m.Role != etcd.NoRole {
			members = append(members, backup.Member{ID: m.ID, Name: m.Name, PeerURL: m.PeerURL, Role: m.Role, State: m.State})
		}
	}
	return members
}

// WithoutKeys is the warning for a backup without keys.
const WithoutKeys = `warning: the backup holds no keys: neither the CA set nor the encryption-at-rest key
you can restore it only while one of these masters still has its /etc/kubernetes; if all
masters are lost, the cluster's certificates cannot be renewed and its Secrets cannot be read
list age recipients in spec.backup.recipients, or give --recipient, --recipients-file or --passphrase-file,
to include the keys, encrypted`

// keys adds the CA set and the encryption-at-rest key to the backup, encrypted.
func (b *backing) keys(ctx context.Context) error {
	b.m.KubernetesVersion = b.runningVersion(ctx, b.m.From)
	if b.options.Seal.None() {
		phase.Tell(ctx, WithoutKeys)
		b.m.CASHA256 = b.caFingerprint(ctx)
		return nil
	}
	found, err := b.commonSecrets(ctx)
	if err != nil && ctx.Err() == nil && b.options.keysIfAny {
		phase.Tell(ctx, fmt.Sprintf("warning: the backup holds no keys, because reading them failed: %v", err))
		b.m.CASHA256 = b.caFingerprint(ctx)
		return nil
	}
	if err != nil {
		return err
	}
	b.m.CASHA256 = found.ca.Fingerprint()
	k, err := b.draft.WriteKeys(append(found.ca.Files(), templates.EncryptionFile(found.encryption)), b.options.Seal)
	if err == nil {
		b.m.Keys = &k
	}
	return err
}

// keep commits the draft under its final name.
func (b *backing) keep(ctx context.Context) error {
	b.m.Took = units.Seconds(time.Since(b.began).Round(time.Millisecond))
	if b.options.Sure != nil {
		if err := b.options.Sure(ctx); err != nil {
			return err
		}
	}
	path, err := b.draft.Commit(b.m)
	if err != nil {
		return err
	}
	e := backup.Read(path)
	if e.Err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(path, backup.ManifestFile), e.Err)
	}
	b.done = Backed{Path: path, Manifest: e.Manifest}
	phase.TellData(ctx, b.done.String(), phase.Data{"backup": b.done})
	return nil
}

// String summarizes the backup in a few lines.
func (b Backed) String() string {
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
