package snapshot

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
)

// job is a backup in progress.
type job struct {
	Source
	members  *etcd.Members
	options  Options
	store    backup.Store
	draft    *backup.Draft // nil until begin
	began    time.Time
	manifest backup.Manifest
	result   Result

	session *session.Session // nil if the snapshot can only be streamed
	locked  bool             // the run holds the cluster's lock
	keeping *keeping         // nil unless it is for BeforeChange
	// interrupted is the announced snapshot of the draft that begin has taken over, or nil.
	interrupted *backup.Manifest
	suspended   bool // the draft stays, because a master still has the rest of its snapshot
}

func newClusterJob(s *session.Session, o Options) *job {
	b := newJob(overSSH{s}, s.Etcd, s.Cluster.Metadata.Name, s.Operation.Version, o)
	if !o.Scheduled { // the masters' timers stream, because they run beside etcd
		b.session = s
	}
	return b
}

func newJob(of Source, members *etcd.Members, cluster, version string, o Options) *job {
	return &job{
		Source: of, members: members, options: o,
		store: backup.In(o.Directory, cluster), began: time.Now(),
		manifest: backup.Manifest{Cluster: cluster, Program: version, Scheduled: o.Scheduled, TakenBy: o.TakenBy, Extra: o.Extra},
	}
}

// close removes an uncommitted draft.
func (b *job) close() {
	if b.draft == nil {
		return
	}
	if b.suspended {
		b.draft.Suspend()
	} else {
		_ = b.draft.Close() // on failure, the next backup removes it
	}
	b.draft = nil
}

// steps lists the steps of a backup. snapshot writes the snapshot into the draft.
func (b *job) steps(snapshot func(context.Context) error) []phase.Phase {
	return []phase.Phase{
		{Name: "begin", Do: b.begin},
		{Name: "snapshot", Do: snapshot},
		{Name: "keys", Do: b.keys},
		{Name: "keep", Do: b.commit},
	}
}

// runAsPhases reports each step as a phase. It returns a committed backup even if a later
// step fails.
func (b *job) runAsPhases(ctx context.Context, run *phase.Runner, steps []phase.Phase) (Result, error) {
	defer b.close()
	var stages []phase.Stage
	for _, step := range steps {
		stages = append(stages, phase.One(step))
	}
	err := run.Run(ctx, stages)
	return b.result, err
}

// runInPhase reports all steps under the caller's phase.
func (b *job) runInPhase(ctx context.Context, steps []phase.Phase) (Result, error) {
	defer b.close()
	for _, step := range steps {
		if err := step.Do(ctx); err != nil {
			return Result{}, err
		}
	}
	return b.result, nil
}

// begin takes over the draft of a transfer that was just interrupted, or else creates one.
func (b *job) begin(ctx context.Context) error {
	if b.session != nil && !b.locked {
		if draft, announced := b.store.Interrupted(transitExpiry); draft != nil {
			b.draft, b.interrupted = draft, &announced
			return nil
		}
	}
	return b.beginDraft(ctx)
}

// beginDraft removes the drafts of interrupted runs and creates a new one.
func (b *job) beginDraft(ctx context.Context) error {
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
	if err := b.awaitOwnSecond(ctx); err != nil {
		return err
	}
	b.draft, err = b.store.Begin(b.began)
	return err
}

// checkFreeSpace checks that there is free space to back up a database of dbSize bytes.
func (b *job) checkFreeSpace(dbSize int64) error {
	room := b.options.Room
	if room == nil {
		room = b.store.CheckSpace
	}
	return room(backupSpaceNeeded(dbSize))
}

// backupSpaceNeeded estimates the bytes needed to back up a database of dbSize bytes.
func backupSpaceNeeded(dbSize int64) int64 { return dbSize + dbSize/10 + 1<<20 }

func listMembers(v quorum.Verdict) []backup.Member {
	members := []backup.Member{}
	for _, m := range v.Members {
		if m.Role != quorum.NoRole {
			members = append(members, backup.Member{ID: m.ID, Name: m.Name, PeerURL: m.PeerURL, Role: m.Role, State: m.State})
		}
	}
	return members
}

// NoKeysWarning is the warning for a backup without keys.
const NoKeysWarning = `warning: the backup holds no keys: neither the CA set nor the encryption-at-rest key
you can restore it only while one of these masters still has its /etc/kubernetes; if all
masters are lost, the cluster's certificates cannot be renewed and its Secrets cannot be read
the cluster has no identity for which to encrypt them; ha-install apply INVENTORY gives it one`

// keys adds the CA set and the encryption-at-rest key to the backup, encrypted.
func (b *job) keys(ctx context.Context) error {
	b.manifest.KubernetesVersion = b.RunningVersion(ctx, b.manifest.From)
	found, err := b.CommonSecrets(ctx)
	optional := b.options.keysOptional || !b.options.Seal.Given() // a cluster with damaged keys needs its snapshot all the more
	if err != nil && ctx.Err() == nil && optional {
		phase.Tell(ctx, fmt.Sprintf("warning: the backup holds no keys, because reading them failed: %v", err))
		b.manifest.CASHA256 = b.CAFingerprint(ctx)
		return nil
	}
	if err != nil {
		return err
	}
	b.manifest.CASHA256 = found.CA.Fingerprint()
	seal := b.options.Seal
	if cluster, remote := b.Source.(overSSH); remote { // a master's own program has read its identity
		if seal, err = SealWithIdentity(ctx, cluster.Session, seal, b.manifest.CASHA256, phase.Teller(ctx)); err != nil {
			return err
		}
	}
	if seal.None() {
		phase.Tell(ctx, NoKeysWarning)
		return nil
	}
	k, err := b.draft.WriteKeys(found.Archive(), seal)
	if err == nil {
		b.manifest.Keys = &k
	}
	return err
}

// commit commits the draft under its final name.
func (b *job) commit(ctx context.Context) error {
	b.manifest.Took = units.Seconds(max(time.Since(b.began), 0).Round(time.Millisecond))
	if b.options.Sure != nil {
		if err := b.options.Sure(ctx); err != nil {
			return err
		}
	}
	if b.keeping != nil && b.keeping.held != nil {
		return b.commitHeld(ctx)
	}
	path, err := b.draft.Commit(b.manifest)
	if err != nil {
		return err
	}
	e := backup.Read(path)
	if e.Err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(path, backup.ManifestFile), e.Err)
	}
	b.result = Result{Path: path, Manifest: e.Manifest}
	phase.TellData(ctx, b.result.String(), phase.Data{"backup": b.result})
	return nil
}
