package changelog

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/templates/timing"
)

// bucket is a destination in memory, whose requests take time.
type bucket struct {
	latency, perMB time.Duration

	mu       sync.Mutex
	files    map[string][]byte
	backups  []backup.Entry
	uploads  []upload
	requests int
	denied   error // for an upload
}

type upload struct {
	File
	at time.Time
}

// request takes its time, and then changes or reads the bucket.
func (b *bucket) request(ctx context.Context, bytes int, do func()) error {
	_ = timing.Sleep(ctx, b.latency+b.perMB*time.Duration(bytes)/1e6)
	if ctx.Err() == nil {
		b.with(func() { b.requests++; do() })
	}
	return ctx.Err()
}

func (b *bucket) with(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

func (b *bucket) sizes(dir string) map[string]int64 {
	sizes := map[string]int64{}
	for file, data := range b.files {
		if rest, below := strings.CutPrefix(file, dir+"/"); below {
			name, _, _ := strings.Cut(rest, "/")
			sizes[name] = int64(len(data))
		}
	}
	for _, e := range b.backups {
		if path.Dir(e.Path) == dir {
			sizes[path.Base(e.Path)] = 0
		}
	}
	return sizes
}

func (b *bucket) ListSizes(ctx context.Context, dir string) (sizes map[string]int64, err error) {
	err = b.request(ctx, 0, func() { sizes = b.sizes(dir) })
	return sizes, err
}

func (b *bucket) ListBelow(ctx context.Context, dir string, subdirectories []string) (map[string]int64, error) {
	all := map[string]int64{}
	return all, b.request(ctx, 0, func() {
		for _, group := range subdirectories {
			for name, size := range b.sizes(path.Join(dir, group)) {
				all[path.Join(group, name)] = size
			}
		}
	})
}

func (b *bucket) ReadFile(ctx context.Context, name string) (data []byte, err error) {
	if err = b.request(ctx, 0, func() { data = b.files[name] }); err == nil && data == nil {
		err = fs.ErrNotExist
	}
	return data, err
}

func (b *bucket) WriteFile(ctx context.Context, name string, data []byte) (denied error) {
	err := b.request(ctx, len(data), func() {
		if denied = b.denied; denied == nil {
			f, _ := parseFile(ours, name, int64(len(data)))
			b.files[name], b.uploads = data, append(b.uploads, upload{f, time.Now()})
		}
	})
	return cmp.Or(err, denied)
}

func (b *bucket) RemoveFile(ctx context.Context, name string) error {
	return b.request(ctx, 0, func() { delete(b.files, name) })
}

func (b *bucket) Backups(ctx context.Context, _ string) (all []backup.Entry, err error) {
	err = b.request(ctx, 0, func() { all, b.requests = slices.Clone(b.backups), b.requests+2*len(b.backups) })
	return all, err
}

func (*bucket) Close() {}

// listed returns the log's files, and takes no time.
func (b *bucket) listed() (all []File) {
	b.with(func() {
		for _, name := range slices.Sorted(maps.Keys(b.files)) {
			f, _ := parseFile(ours, name, int64(len(b.files[name])))
			all = append(all, f)
		}
	})
	return all
}

func (b *bucket) reach(base backup.Entry) int64 {
	last, _ := Reach(b.listed(), base.Manifest, math.MaxInt64)
	return last
}

func (b *bucket) uploaded() (all []upload) {
	b.with(func() { all = slices.Clone(b.uploads) })
	return all
}

// scheduledAt is a complete scheduled backup of our history.
func scheduledAt(revision int64, at time.Time) backup.Entry {
	m := backup.Manifest{ClusterID: 0xa, CASHA256: "ca", Quorum: true, Scheduled: true, Time: at}
	m.Snapshot.Revision, m.Snapshot.Contents.Revision = revision, revision
	return backup.Entry{Path: "prod/" + backup.Name(at), Manifest: m}
}

// masters are three recorders without etcd, and their destination. They run on a fake clock, at the default interval.
type masters struct {
	t     *testing.T
	all   []*Recorder
	stops []func()
	there *bucket
	base  backup.Entry
	last  int64 // revision
}

func withMasters(t *testing.T, name string, test func(*testing.T, *masters)) {
	fileOf(t, 1, 1, nil, eachSecond) // the shared compressor's channels must not belong to a bubble
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := &masters{t: t, last: 100, base: scheduledAt(100, time.Now())}
			m.there = &bucket{latency: 100 * time.Millisecond, files: map[string][]byte{}, backups: []backup.Entry{m.base}}
			for rank := range 3 {
				r := recorderIn(t)
				r.rank, r.state.Copies = rank, make([]Copy, 1)
				m.all, m.stops = append(m.all, r), append(m.stops, func() {})
			}
			defer m.stop(0, 1, 2)
			test(t, m)
		})
	})
}

func (m *masters) start(ranks ...int) {
	for _, rank := range ranks {
		ctx, cancel := context.WithCancel(m.t.Context())
		to := Destination{Name: "the bucket", Open: func(context.Context) (Remote, error) { return m.there, nil }}
		var running sync.WaitGroup
		running.Go(func() { (&shipper{Recorder: m.all[rank], to: to}).run(ctx) })
		m.stops[rank] = func() { cancel(); running.Wait() }
	}
}

func (m *masters) stop(ranks ...int) {
	for _, rank := range ranks {
		m.stops[rank]()
	}
}

// save gives each master a file with the next revision, of about size bytes.
func (m *masters) save(size int) {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	m.last++
	f, data := fileOf(m.t, m.last, m.last, value, func(int64) time.Time { return time.Now() })
	for _, r := range m.all {
		must(m.t, writeUnsynced(r.Directory.path(f.Path), data))
	}
}

// record saves a small file at each interval.
func (m *masters) record(d time.Duration) {
	for range d / defaultInterval {
		m.save(10)
		time.Sleep(defaultInterval)
	}
}

func (m *masters) copyOf(rank int) (c Copy) {
	m.all[rank].update(func(s *State) { c = s.Copies[0] })
	return c
}

// wantSteadyUploads fails if two uploads since a time, or the last one and the present, are over a minute apart.
func (m *masters) wantSteadyUploads(since time.Time) {
	m.t.Helper()
	for _, u := range append(m.there.uploaded(), upload{at: time.Now()}) {
		if u.at.After(since) {
			if gap := u.at.Sub(since); gap > time.Minute {
				m.t.Errorf("no upload for %s", gap)
			}
			since = u.at
		}
	}
}
