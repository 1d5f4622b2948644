package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// transitExpiry is how long a master keeps the snapshot of a killed `backup create`. A rerun
	// within that time continues its transfer, and a later one takes a new snapshot.
	transitExpiry = 15 * time.Minute
	// lockedTransit is the directory for a run that holds the lock, which no other can use meanwhile.
	lockedTransit  = layout.StateDir + "/transit"
	cleanUpTimeout = 20 * time.Second
)

// transitFile returns where a master has the snapshot while it travels to this machine.
func (b *job) transitFile() string {
	if b.locked {
		return path.Join(lockedTransit, backup.SnapshotFile)
	}
	return path.Join(lockedTransit+"-"+backup.Name(b.draft.Time), backup.SnapshotFile)
}

// cannotSave returns why a master cannot hold a snapshot and keep that many bytes free, or nil.
func cannotSave(disk ferry.Disk, size, reserve int64, tools ...string) error {
	for _, tool := range tools {
		if !slices.Contains(disk.Tools, tool) {
			return errors.New("it has no " + tool)
		}
	}
	if !disk.Fits(size, reserve) {
		return fmt.Errorf("it has only %s of free space", units.Bytes(disk.Free))
	}
	return nil
}

// saveOn saves the snapshot of a master's member to its own disk, and returns the size of the file.
func (b *job) saveOn(ctx context.Context, from quorum.Member, file string, expires time.Duration) (int64, error) {
	ih, _ := b.session.Cluster.HostByName(from.Host)
	saving := ferry.Saving{Endpoint: "https://" + layout.LocalEtcd(ih.Family()), File: file, Bytes: from.DBSize, Expires: expires}
	return ferry.Save(ctx, b.session.ForScratch(from.Host), saving)
}

// saveForTransit returns the size of the file that the master has saved.
func (b *job) saveForTransit(ctx context.Context, from quorum.Member) (int64, error) {
	disk, err := ferry.Survey(ctx, b.session.ForScratch(from.Host))
	if err == nil {
		err = cannotSave(disk, from.DBSize, diskspace.Slack, "etcdctl")
	}
	if err != nil {
		return 0, err
	}
	expires := transitExpiry
	if b.locked {
		expires = 0
	}
	size, err := b.saveOn(ctx, from, b.transitFile(), expires)
	if err != nil && !errors.Is(err, ferry.ErrInUse) {
		_ = b.removeTransit(ctx, from.Host) // it expires, or the run's end removes it
	}
	return size, err
}

// receiveTransit fetches the snapshot that the manifest announces, and deletes it on its master.
func (b *job) receiveTransit(ctx context.Context, f *backup.File, offset int64) error {
	m := &b.manifest
	s, err := b.receive(ctx, b.transitFile(), f, offset)
	removing := b.removeTransit(ctx, m.From)
	if err != nil {
		part, missing := os.Stat(f.Path())
		b.suspended = removing != nil && !b.locked && missing == nil && part.Size() > 0
		return err
	}
	if removing != nil && !b.locked {
		phase.Tell(ctx, fmt.Sprintf("%s deletes its copy of the snapshot within %s, because this run could not: %v", m.From, transitExpiry, removing))
	}
	m.Snapshot = s
	return nil
}

// receive completes f from a file on the manifest's master, and verifies it. The manifest has the file's size and the voters' hash.
func (b *job) receive(ctx context.Context, file string, f *backup.File, offset int64) (backup.Snapshot, error) {
	defer f.Close()
	announced := b.manifest.Snapshot
	if err := ferry.Download(ctx, b.session.ForScratch(b.manifest.From), file, offset, announced.Bytes, f); err != nil {
		return backup.Snapshot{}, err
	}
	phase.Await(ctx, "this machine to verify the snapshot")
	return b.draft.KeepSnapshot(ctx, f, announced.Hash)
}

// removeTransit also works after an interrupt.
func (b *job) removeTransit(ctx context.Context, master string) error {
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout, timing.ReadTrips)
	defer cancel()
	return ferry.Remove(ctx, b.session.ForScratch(master), path.Dir(b.transitFile()))
}

// throughTransit fetches a snapshot of that size which saveForTransit has made.
func (b *job) throughTransit(ctx context.Context, size int64, agreed *quorum.Hash) error {
	b.manifest.Snapshot = backup.Snapshot{Bytes: size, Hash: agreed}
	f, err := b.draft.Create(backup.SnapshotFile)
	if err == nil && !b.locked {
		err = b.draft.Announce(b.manifest)
	}
	if err != nil {
		return errors.Join(err, b.removeTransit(ctx, b.manifest.From))
	}
	return b.receiveTransit(ctx, f, 0)
}

// resumeOrSnapshot continues the transfer of an interrupted run, or else takes a new snapshot.
func (b *job) resumeOrSnapshot(ctx context.Context) error {
	if b.interrupted == nil {
		return b.snapshot(ctx)
	}
	fresh := b.manifest
	b.manifest = *b.interrupted
	phase.Tell(ctx, "continuing the interrupted backup, which has the data of "+b.manifest.Time.UTC().Format(time.DateTime+"Z"))
	f, offset, err := b.draft.Continue(backup.SnapshotFile, b.manifest.Snapshot.Bytes)
	if err == nil {
		err = b.receiveTransit(ctx, f, offset)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	phase.Tell(ctx, fmt.Sprintf("%v; taking a new snapshot", err))
	b.manifest, b.suspended = fresh, false
	b.close()
	if err := b.beginDraft(ctx); err != nil {
		return err
	}
	return b.snapshot(ctx)
}
