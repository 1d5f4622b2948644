package changelog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	callTimeout = 3 * time.Second
	// segmentBytes is the size of the changes at which a segment ends early.
	segmentBytes = 4 << 20
	// anyKey is what a request asks for that only needs the answer's header.
	anyKey = "/ha-install/log"
)

// errWatchAgain ends a watch without a failure.
var errWatchAgain = errors.New("the watch must begin again")

// watch is one connection to the member.
type watch struct {
	*Recorder
	client  *clientv3.Client
	cluster quorum.MemberID
	history History
	// present is the cluster's revision when the watch began. It is MaxInt64 without quorum, because the member may then lag.
	present int64
	probes  atomic.Pointer[[2]probe]

	lock     sync.Mutex
	master   Master
	last     Revision   // the newest that was received; without records if only its number is known
	previous string     // the digest of the revision before pending
	pending  []Revision // not saved yet
	bytes    int        // in pending
	shown    int64      // the number of last at the latest tick
}

// record watches the member until that fails.
func (r *Recorder) record(ctx context.Context) error {
	client, err := r.Connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	w := &watch{Recorder: r, client: client, master: r.Master(ctx)}
	if err := w.begin(ctx); err != nil {
		return err
	}
	watching, stop := context.WithCancelCause(ctx)
	var receiver sync.WaitGroup
	receiver.Go(func() { stop(w.receive(watching)) })
	receiver.Go(func() { w.keepProbing(watching) })
	for watching.Err() == nil {
		_ = timing.Sleep(watching, r.Interval)
		if err := w.tick(ctx); err != nil {
			stop(err)
		}
	}
	stop(nil)
	receiver.Wait()
	if err := w.save(ctx); err != nil {
		return err
	}
	return context.Cause(watching)
}

// begin finds the history, and the place where its log ends.
func (w *watch) begin(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	list, err := w.client.MemberList(asking, clientv3.WithSerializable())
	if err != nil {
		return fmt.Errorf("this master's etcd does not answer: %w", err)
	}
	mark, err := w.client.Get(asking, w.master.Prefix+backup.TrialKey, clientv3.WithSerializable(), clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("this master's etcd does not answer: %w", err)
	}
	w.cluster = quorum.MemberID(list.Header.ClusterId)
	w.history, w.present = NewHistory(w.cluster, w.master.CASHA256), math.MaxInt64
	if revision, err := w.probe(asking); err == nil {
		w.present = revision
	}
	w.update(func(s *State) {
		w.rank = len(slices.DeleteFunc(list.Members, func(m *pb.Member) bool { return m.ID >= list.Header.MemberId }))
		if s.History != w.history {
			s.begin(w.history)
		}
		s.Trial = s.Trial || mark.Count > 0
	})
	if err := w.findEnd(ctx); err != nil {
		return err
	}
	if w.last.Number > w.present {
		return w.moveAside()
	}
	return w.skipBacklog(ctx, max(mark.Header.Revision, w.lastProbes()[0].revision))
}

// begin forgets all that was known of the former log.
func (s *State) begin(h History) {
	copies := s.Copies
	for i, c := range copies {
		copies[i] = Copy{Place: c.Place}
	}
	*s = State{Since: time.Now().UTC(), History: h, Copies: copies}
}

// findEnd reads the newest saved revision.
func (w *watch) findEnd(ctx context.Context) error {
	files, err := listAfter(ctx, w.Directory, w.Cluster, w.history, 0)
	if err != nil {
		return err
	}
	w.last = Revision{Number: 1} // of an empty etcd
	for _, f := range slices.Backward(files) {
		if f.Last <= w.last.Number {
			continue
		}
		_, segments, err := w.read(ctx, f)
		if err == nil {
			err = visitSegments(segments, f.Last, f.Last, func(_ header, r Revision) error {
				w.last, w.previous = r, r.digest()
				return nil
			})
		}
		if err != nil && !errors.Is(err, errDamaged) {
			return err
		}
	}
	return nil
}

// moveAside keeps a log whose revisions etcd is about to use again, as after a new install with the same CAs.
func (w *watch) moveAside() error {
	dir := w.Directory.path(historyDir(w.Cluster, w.history))
	aside := dir + "." + time.Now().UTC().Format(timeLayout)
	if err := os.Rename(dir, aside); err != nil {
		return err
	}
	w.Tell(fmt.Sprintf("warning: etcd's revision %d is not the recorded one, so etcd has begun another history; moved the log to %s", w.last.Number, aside))
	w.update(func(s *State) {
		w.forks++
		s.begin(w.history)
	})
	return errWatchAgain
}

// receive follows the member. When etcd has compacted what is due, it goes on behind the gap.
func (w *watch) receive(ctx context.Context) error {
	if w.present != math.MaxInt64 {
		// The watch then ends when the member is cut off, and the next one knows which revisions come late.
		ctx = clientv3.WithRequireLeader(ctx)
	}
	for {
		compacted, err := w.stream(ctx)
		if err != nil {
			return fmt.Errorf("watch this master's etcd: %w", err)
		}
		if err := w.skipCompacted(ctx, compacted); err != nil {
			return err
		}
	}
}

// stream returns the revision that etcd has compacted, or an error. It does not use the client's watcher, which would
// reconnect by itself, even to the member of a restored cluster.
func (w *watch) stream(ctx context.Context) (compacted int64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(w.client.ActiveConnection()).Watch(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return 0, err
	}
	all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: w.last.Number + 1, Fragment: true}
	if w.last.Records != nil {
		all.StartRevision-- // to compare it
	}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}}); err != nil {
		return 0, err
	}
	var events []*mvccpb.Event
	for first := true; ; {
		got, err := stream.Recv()
		switch {
		case err != nil:
			return 0, rpctypes.Error(err)
		case quorum.MemberID(got.GetHeader().GetClusterId()) != w.cluster:
			return 0, errWatchAgain
		case got.CompactRevision > 0:
			return got.CompactRevision, nil
		case got.Canceled:
			return 0, fmt.Errorf("etcd has ended it: %s", got.CancelReason)
		}
		events = append(events, got.Events...)
		whole := len(events)
		if got.Fragment { // an answer has up to a thousand revisions, which must not all wait in memory
			whole = slices.IndexFunc(events, func(e *mvccpb.Event) bool { return e.Kv.ModRevision == events[len(events)-1].Kv.ModRevision })
		}
		if whole <= 0 {
			continue
		}
		if err := w.accept(ctx, events[:whole], got.Header.Revision, first); err != nil {
			return 0, err
		}
		events, first = slices.Clone(events[whole:]), !got.Fragment
	}
}

// accept takes the events of whole revisions. now is the member's revision when it sent them. They may begin an
// answer of etcd, or continue one.
func (w *watch) accept(ctx context.Context, events []*mvccpb.Event, now int64, begin bool) error {
	revisions, err := revisionsOf(events, time.Now().UTC().Truncate(time.Millisecond))
	if err != nil {
		return err
	}
	// A watch that begins at the compacted revision gets only what is left of it.
	first := revisions[0]
	if begin && (first.Number < now || first.Number <= w.present) {
		asking, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		switch _, err := w.client.Get(asking, anyKey, clientv3.WithRev(first.Number-1), clientv3.WithSerializable()); {
		case errors.Is(err, rpctypes.ErrCompacted):
			revisions = revisions[1:]
		case err != nil:
			return err
		}
	}
	for _, r := range revisions {
		r.Late = r.Number < now || r.Number <= w.present || !w.prompt(r)
		if err := w.add(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// revisionsOf turns events back into the records that etcd has stored.
func revisionsOf(events []*mvccpb.Event, seen time.Time) ([]Revision, error) {
	var all []Revision
	for _, e := range events {
		kv, number, deleted := e.Kv, e.Kv.ModRevision, e.Type == mvccpb.Event_DELETE
		if deleted {
			kv = &mvccpb.KeyValue{Key: kv.Key}
		}
		data, err := proto.Marshal(kv)
		if err != nil {
			return nil, err
		}
		if len(all) == 0 || all[len(all)-1].Number != number {
			all = append(all, Revision{Number: number, Seen: seen})
		}
		r := &all[len(all)-1]
		r.Records = append(r.Records, backup.Record{Revision: number, Sub: int64(len(r.Records)), Deleted: deleted, Data: data})
	}
	return all, nil
}

func (w *watch) add(ctx context.Context, r Revision) error {
	if r.Number <= w.last.Number {
		if r.digest() != w.last.digest() {
			return w.moveAside()
		}
		return nil
	}
	if r.Number > w.last.Number+1 {
		if err := w.skipCompacted(ctx, r.Number-1); err != nil {
			return err
		}
	}
	w.lock.Lock()
	w.last, w.pending = r, append(w.pending, r)
	for _, record := range r.Records {
		w.bytes += len(record.Data)
	}
	full := w.bytes >= segmentBytes
	w.lock.Unlock()
	if full {
		return w.save(ctx)
	}
	return nil
}

func (w *watch) skipCompacted(ctx context.Context, missing int64) error {
	return w.skipTo(ctx, missing, fmt.Sprintf("etcd compacted revisions %d to %d before they were recorded", w.last.Number+1, missing))
}

// skipTo gives up the revisions up to one.
func (w *watch) skipTo(ctx context.Context, missing int64, why string) error {
	if err := w.save(ctx); err != nil {
		return err
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	if w.last.Records != nil {
		w.Tell("warning: this master's log has a gap: " + why)
	}
	w.last, w.previous = Revision{Number: missing}, ""
	return nil
}

// tick saves what is pending, and looks whether the master's keys or version have changed.
func (w *watch) tick(ctx context.Context) error {
	if err := w.save(ctx); err != nil {
		return err
	}
	master := w.Master(ctx)
	w.lock.Lock()
	defer w.lock.Unlock()
	w.showLife()
	if master.CASHA256 != w.master.CASHA256 {
		return errWatchAgain
	}
	w.master = master
	if w.present == math.MaxInt64 {
		return errors.New("this master's etcd has no quorum")
	}
	w.update(func(s *State) {
		s.Err = ""
		if s.Setup != master.Setup {
			s.Setup, s.SetupSince = master.Setup, max(w.last.Number, w.present)
		}
	})
	return nil
}

// save writes the pending revisions as a segment.
func (w *watch) save(ctx context.Context) error {
	w.lock.Lock()
	defer w.lock.Unlock()
	if len(w.pending) == 0 {
		return nil
	}
	data, err := encodeSegment(header{History: w.history, Previous: w.previous, Kubernetes: w.master.Kubernetes}, w.pending)
	if err != nil {
		return err
	}
	if err := w.makeSpace(ctx, int64(len(data))); err != nil {
		return err
	}
	f := newFile(w.Cluster, w.history, w.pending[0].Number, w.last.Number, w.last.Seen, int64(len(data)))
	if err := w.Directory.WriteFile(ctx, f.Path, data); err != nil {
		return err
	}
	w.previous, w.pending, w.bytes = w.last.digest(), nil, 0
	w.update(func(s *State) { s.Newest = Position{f.Last, f.Time} })
	return nil
}
