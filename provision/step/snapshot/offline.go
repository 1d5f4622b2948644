package snapshot

import (
	"context"
	"fmt"
	"io"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Offline is a snapshot file on a master, made from the data of a member that does not answer.
type Offline struct {
	Host            string
	Size            int64 // of the file, in bytes
	Cluster, Member quorum.MemberID
	EtcdVersion     string
	Verdict         quorum.Verdict // the state of the cluster, for the manifest
	// File is its path on the host. Without it, Download must send it.
	File     string
	Download func(context.Context, io.Writer) error
	// Whole means that it is from the most recent log of a majority, and so has every acknowledged write.
	Whole bool
}

// importOffline makes an offline snapshot that of the backup.
func (b *job) importOffline(ctx context.Context, from Offline) error {
	m := &b.manifest
	m.ClusterID, m.EtcdVersion = from.Cluster, from.EtcdVersion
	m.From, m.Member = from.Host, from.Member
	m.Verdict, m.Members = from.Verdict.State, listMembers(from.Verdict)
	if err := b.keepOrDownload(ctx, from); err != nil {
		return failure.OnHost(from.Host, err)
	}
	if !from.Whole {
		phase.Tell(ctx, fmt.Sprintf("warning: etcd on %s did not answer, so the snapshot comes from a copy of its data. "+
			"The last acknowledged writes may be missing; the backup records this", from.Host))
	}
	return nil
}

func (b *job) keepOrDownload(ctx context.Context, from Offline) error {
	room := b.checkFreeSpace(from.Size)
	if b.keeping != nil && (room == nil || b.options.LeaveOnMasters) {
		err := b.keepOn(ctx, from.Host, nil, func(file string) (int64, error) {
			return from.Size, ferry.Link(ctx, b.session.On(from.Host), from.File, ferry.File{Path: file, Size: from.Size})
		})
		if err == nil || ctx.Err() != nil {
			return err
		}
		phase.Tell(ctx, fmt.Sprintf("%s cannot keep the backup (%v), so this machine fetches it now", from.Host, err))
	}
	if room != nil {
		return room
	}
	f, err := b.draft.Create(backup.SnapshotFile)
	if err != nil {
		return err
	}
	defer f.Close()
	if from.File != "" {
		err = ferry.Download(ctx, b.session.On(from.Host), from.File, 0, from.Size, f)
	} else {
		err = from.Download(ctx, f)
	}
	if err != nil {
		return err
	}
	b.manifest.Snapshot, err = b.draft.KeepSnapshot(ctx, f, nil)
	return err
}
