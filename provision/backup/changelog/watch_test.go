package changelog

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/etcdtest"
)

// member is a real etcd, with a client that no fault of the network affects.
type member struct {
	t       *testing.T
	cluster *etcdtest.Cluster
	client  *clientv3.Client
}

func startMember(t *testing.T, voters int) member {
	m := member{t: t, cluster: etcdtest.Start(t, voters)}
	m.cluster.Ready(m.cluster.Connect())
	var err error
	m.client, err = m.connect(t.Context())
	must(t, err)
	t.Cleanup(func() { m.client.Close() })
	return m
}

func (m member) connect(ctx context.Context, options ...grpc.DialOption) (*clientv3.Client, error) {
	target := m.cluster.Targets()[0]
	cfg, err := target.TLS(ctx)
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{Endpoints: []string{target.ClientURL}, TLS: cfg, Logger: zap.NewNop(), DialOptions: options})
}

// write makes some revisions, and returns the last.
func (m member) write(n int) int64 {
	var writers errgroup.Group
	writers.SetLimit(64)
	for i := range n {
		writers.Go(func() error {
			_, err := m.client.Put(m.t.Context(), fmt.Sprint("/key/", i), "a value")
			return err
		})
	}
	must(m.t, writers.Wait())
	got, err := m.client.Get(m.t.Context(), anyKey)
	must(m.t, err)
	return got.Header.Revision
}

func (m member) recorder() *Recorder {
	r := recorderIn(m.t)
	r.Interval = 100 * time.Millisecond
	r.Master = func(context.Context) Master { return Master{CASHA256: "ca"} }
	r.Shortage = func() (int64, error) { return 0, nil }
	dial := m.cluster.Targets()[0].Dial
	r.Connect = func(ctx context.Context) (*clientv3.Client, error) {
		return m.connect(ctx, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }))
	}
	return r
}

func (m member) run(r *Recorder) (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	m.t.Cleanup(stop)
	return stop
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited for " + what)
		}
	}
}

func stateOf(r *Recorder) State {
	s, _ := ReadState(r.StateFile) // it may not exist yet
	return s
}

// awaitSaved returns the recorder's files once they have a revision.
func awaitSaved(t *testing.T, r *Recorder, revision int64) []File {
	t.Helper()
	await(t, fmt.Sprint("revision ", revision), func() bool { return stateOf(r).Newest.Revision >= revision })
	files, err := List(t.Context(), r.Directory, "prod")
	must(t, err)
	return files
}

func TestAWatchNeverBeginsFarBack(t *testing.T) {
	m := startMember(t, 1)
	wasDown := m.recorder()
	stop := m.run(wasDown)
	ended := m.write(3)
	awaitSaved(t, wasDown, ended)
	stop()
	now := m.write(maxBacklog + 100)
	list, err := m.client.MemberList(t.Context())
	must(t, err)
	withBackup := func(revision int64, cluster uint64) *Recorder {
		r, base := m.recorder(), scheduledAt(revision, time.Now()).Manifest
		base.ClusterID = quorum.MemberID(cluster)
		putBackup(t, r, base)
		return r
	}
	for name, row := range map[string]struct {
		*Recorder
		first int64
	}{
		"without a log":         {m.recorder(), now - lookBack + 1},
		"after a long time":     {wasDown, now - lookBack + 1},
		"with a recent backup":  {withBackup(now-maxToBackup, list.Header.ClusterId), now - maxToBackup + 1},
		"with an old backup":    {withBackup(now-maxToBackup-1, list.Header.ClusterId), now - lookBack + 1},
		"with another's backup": {withBackup(now-maxToBackup, 0xb), now - lookBack + 1},
		"with a backup of now":  {withBackup(now, list.Header.ClusterId), now - lookBack + 1},
	} {
		stop := m.run(row.Recorder)
		files := slices.DeleteFunc(awaitSaved(t, row.Recorder, now), func(f File) bool { return f.Last <= ended })
		if stop(); files[0].First != row.first {
			t.Errorf("%s: it begins at revision %d of %d, not at %d", name, files[0].First, now, row.first)
		}
	}

	now = m.write(2 * lookBack)
	m.run(wasDown)
	var told []string
	awaitSaved(t, wasDown, now)
	chain, err := archiveOf(t, nil, &told, wasDown.Directory).After(t.Context(), stateOf(wasDown).History, now-3*lookBack, now)
	if err != nil || chain.Last != now {
		t.Errorf("after a short time, it leaves a gap: %+v, %v", chain, err)
	}
}

func TestCatchingUpKeepsRevisionsWholeAcrossFragments(t *testing.T) {
	m := startMember(t, 1)
	const revisions = 8
	big := strings.Repeat("x", 400<<10)
	for range revisions {
		_, err := m.client.Txn(t.Context()).Then(clientv3.OpPut("/a", big), clientv3.OpPut("/b", big), clientv3.OpPut("/c", big)).Commit()
		must(t, err)
	}
	now, r := m.write(0), m.recorder()
	m.run(r)
	awaitSaved(t, r, now)
	var told []string
	chain, err := archiveOf(t, nil, &told, r.Directory).After(t.Context(), stateOf(r).History, now-revisions, math.MaxInt64)
	must(t, err)
	var records []int
	must(t, chain.Visit(func(r Revision) error { records = append(records, len(r.Records)); return nil }))
	if !slices.Equal(records, slices.Repeat([]int{3}, revisions)) {
		t.Errorf("the revisions have %v records", records)
	}
}

func TestAStalledRecorderCallsNoMomentExact(t *testing.T) {
	m := startMember(t, 1)
	r := m.recorder()
	m.run(r)
	at := func(moment time.Time, saved int64) Instant {
		awaitSaved(t, r, saved)
		var told []string
		got, ok, err := archiveOf(t, nil, &told, r.Directory).At(t.Context(), stateOf(r).History, moment)
		if err != nil || !ok {
			t.Fatal(ok, err)
		}
		return got
	}
	await(t, "an exact moment while nothing stalls", func() bool {
		before := m.write(1)
		awaitSaved(t, r, before)
		moment := time.Now()
		time.Sleep(2 * time.Millisecond)
		got := at(moment, m.write(1))
		return got.Exact && got.Revision == before
	})

	m.cluster.Net.Freeze(m.cluster.Members[0])
	var had int64
	for range 8 {
		had = m.write(1)
	}
	moment := time.Now()
	time.Sleep(5 * r.Interval)
	last := m.write(1)
	m.cluster.Net.Thaw(m.cluster.Members[0])
	if got := at(moment, last); got.Exact || got.Revision > had {
		t.Errorf("etcd had revision %d, and the log says %+v", had, got)
	}
}

func TestOnlyAHungRecorderStarvesTheWatchdog(t *testing.T) {
	m := startMember(t, 2)
	r := m.recorder()
	var signs atomic.Int64
	var hang atomic.Bool
	hanging, release := make(chan struct{}), make(chan struct{})
	r.Alive = func() { signs.Add(1) }
	r.Shortage = func() (int64, error) {
		if hang.Swap(false) {
			close(hanging)
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		return 0, nil
	}
	awaitSigns := func(while string) {
		before := signs.Load()
		await(t, "signs of life "+while, func() bool { return signs.Load() >= before+2 })
	}
	m.run(r)
	awaitSaved(t, r, m.write(1))
	awaitSigns("while it records")

	hang.Store(true)
	m.write(1)
	<-hanging
	before := signs.Load()
	if time.Sleep(5 * r.Interval); signs.Load() != before {
		t.Error("it shows life while its disk hangs")
	}
	close(release)

	m.cluster.Members[1].Stop()
	await(t, "the loss of quorum", func() bool { return stateOf(r).Err != "" })
	awaitSigns("without quorum")
}

func TestAWatchThatBringsNothingStarvesTheWatchdog(t *testing.T) {
	signs := 0
	w := &watch{Recorder: &Recorder{Alive: func() { signs++ }}}
	w.probes.Store(&[2]probe{{revision: 9}})
	for i, row := range []struct {
		received int64
		signs    int
	}{{5, 1}, {5, 1}, {7, 2}, {9, 3}, {9, 4}} {
		w.last.Number = row.received
		if w.showLife(); signs != row.signs {
			t.Errorf("tick %d, at revision %d of 9: %d signs of life", i, row.received, signs)
		}
	}
}
