package snapshot

import (
	"context"
	"fmt"
	"io"

	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
)

// Offline is a snapshot file on a master, made from the data of a member that does not answer.
type Offline struct {
	Host            string
	Size            int64 // of the file, in bytes
	Cluster, Member quorum.MemberID
	EtcdVersion     string
	Verdict         quorum.Verdict // the state of the cluster, for the manifest
	Download        func(context.Context, io.Writer) error
	// Whole means that it is from the most recent log of a majority, and so has every acknowledged write.
	Whole bool
}

// ImportInPhase is TakeInPhase for an offline snapshot. It marks the backup as taken
// without quorum.
func ImportInPhase(ctx context.Context, s *session.Session, o Options, from Offline) (Result, error) {
	b := newClusterJob(s, o)
	return b.runInPhase(ctx, b.steps(func(ctx context.Context) error { return b.download(ctx, from) }))
}

// download writes an offline snapshot into the draft, which verifies it.
func (b *job) download(ctx context.Context, from Offline) error {
	if err := b.checkFreeSpace(from.Size); err != nil {
		return err
	}
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		w.CloseWithError(from.Download(ctx, w)) // nil means EOF
	}()
	phase.Expect(ctx, from.Size)
	counted := phase.Count(ctx, r)
	written, err := b.draft.WriteSnapshot(ctx, counted, nil)
	counted.Close()
	<-ended
	if err != nil {
		return failure.OnHost(from.Host, err)
	}
	m := &b.manifest
	m.Snapshot, m.ClusterID, m.EtcdVersion = written, from.Cluster, from.EtcdVersion
	m.From, m.Member = from.Host, from.Member
	m.Verdict, m.Members = from.Verdict.State, listMembers(from.Verdict)
	if from.Whole {
		return nil
	}
	phase.Tell(ctx, fmt.Sprintf("warning: etcd on %s did not answer, so the snapshot comes from a copy of its data. The last acknowledged writes may be missing; the backup records this", from.Host))
	return nil
}
