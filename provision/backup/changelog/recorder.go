package changelog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/templates/timing"
)

// Master is what a master's files say about the cluster.
type Master struct {
	CASHA256   string
	Kubernetes string // the version of its API server
	Prefix     string // of its API server's keys
	// Setup is a digest of what a backup holds beside the data: the keys, the CAs and the minor version.
	Setup string
}

// Recorder keeps the log of one master, and sends it to the destinations.
type Recorder struct {
	Cluster   string
	Directory Directory
	StateFile string
	// Connect returns a client of this master's member. It is called again after each failure, and so
	// gets renewed certificates.
	Connect func(context.Context) (*clientv3.Client, error)
	Master  func(context.Context) Master
	// Shortage returns the number of bytes that Directory's disk should have free, and has not.
	Shortage     func() (int64, error)
	Destinations []Destination
	// Seal returns the recipients of what goes to the destinations.
	Seal func(context.Context) (backup.Seal, error)
	Tell func(string)
	// Alive is called about once an interval, also while etcd is down or lacks quorum, unless the recorder hangs. It may be nil.
	Alive func()
	// Interval is the time between two segments. All other times are multiples of it. The default is five seconds.
	Interval time.Duration

	mu    sync.Mutex
	state State
	rank  int // of this master among the members
	forks int // counts the logs that were moved aside
}

const defaultInterval = 5 * time.Second

// Run records until ctx ends. It outlives every failure, and reports it in the state file.
func (r *Recorder) Run(ctx context.Context) {
	r.Interval = cmp.Or(r.Interval, defaultInterval)
	r.state, _ = ReadState(r.StateFile) // without it, the recorder finds all out again
	before := r.state.Copies
	r.state.Copies = make([]Copy, len(r.Destinations))
	for i, to := range r.Destinations {
		r.state.Copies[i].Place = to.Name
		if known := slices.IndexFunc(before, func(c Copy) bool { return c.Place == to.Name }); known >= 0 {
			r.state.Copies[i] = before[known]
		}
	}
	r.removeDrafts()
	var all sync.WaitGroup
	for i, to := range r.Destinations {
		all.Go(func() { (&shipper{Recorder: r, to: to, index: i}).run(ctx) })
	}
	all.Go(func() { every(ctx, joinIntervals*r.Interval, r.keepUp) })
	all.Go(func() { every(ctx, cutIntervals*r.Interval, r.removeCut) })
	for ctx.Err() == nil {
		r.alive()
		err := r.record(ctx)
		if ctx.Err() == nil && !errors.Is(err, errWatchAgain) {
			r.report(func(s *State) *string { return &s.Err }, err)
			_ = timing.Sleep(ctx, r.Interval/2)
		}
	}
	all.Wait()
}

func (r *Recorder) alive() {
	if r.Alive != nil {
		r.Alive()
	}
}

func every(ctx context.Context, period time.Duration, do func(context.Context)) {
	for timing.Sleep(ctx, period) == nil && ctx.Err() == nil {
		do(ctx)
	}
}

// update changes the state and its file. The file need not survive a loss of power.
func (r *Recorder) update(change func(*State)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.state)
	data, err := json.Marshal(r.state)
	if err == nil {
		err = writeUnsynced(r.StateFile, append(redact.Bytes(data), '\n'))
	}
	if err != nil {
		r.Tell(err.Error())
	}
}

// report sets or clears one of the state's errors. It tells each error once, however long it lasts.
func (r *Recorder) report(field func(*State) *string, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	r.update(func(s *State) {
		if text != "" && text != *field(s) {
			r.Tell(text)
		}
		*field(s) = text
	})
}

// recording identifies the log that the recorder writes to.
type recording struct {
	history History // empty before the first
	forks   int
	trial   bool
}

func (r *Recorder) current() (now recording, rank int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return recording{r.state.History, r.forks, r.state.Trial}, r.rank
}

// read returns the bytes and segments of an own file. It removes a damaged one, which leaves a gap.
func (r *Recorder) read(ctx context.Context, f File) ([]byte, []segment, error) {
	data, err := r.Directory.ReadFile(ctx, f.Path)
	if err != nil {
		return nil, nil, err
	}
	segments, damage := f.segments(data)
	if damage == nil {
		return data, segments, nil
	}
	return nil, nil, cmp.Or(r.discard(ctx, f, damage), damage)
}

// discard removes an own file that is damaged.
func (r *Recorder) discard(ctx context.Context, f File, damage error) error {
	r.Tell("warning: removed " + r.Directory.path(f.Path) + ": " + damage.Error())
	return r.Directory.RemoveFile(ctx, f.Path)
}

// newestBackup returns the newest complete backup on this master, which may be a copy of another master's.
func (r *Recorder) newestBackup(ctx context.Context) (_ backup.Manifest, found bool) {
	backups, _ := r.Directory.Backups(ctx, r.Cluster) // pruning reports the cause
	if i := slices.IndexFunc(backups, isBase); i >= 0 {
		return backups[i].Manifest, true
	}
	return backup.Manifest{}, false
}

// joinedBytes is the size that joining does not exceed. An upload holds a few times as much in memory.
const joinedBytes = 4 << 20

// join joins consecutive own files, and calls put for each result. It leaves out a file that another one contains.
func (r *Recorder) join(ctx context.Context, files []File, put func(File, []byte) error) error {
	var joined File
	var data []byte
	for _, f := range files {
		if f.Last <= joined.Last {
			continue
		}
		part, _, err := r.read(ctx, f)
		if errors.Is(err, errDamaged) {
			continue
		}
		if err != nil {
			return err
		}
		if len(data) > 0 && (f.First != joined.Last+1 || len(data)+len(part) > joinedBytes) {
			if err := put(joined, data); err != nil {
				return err
			}
			data = nil
		}
		if len(data) == 0 {
			joined.First = f.First
		}
		joined, data = newFile(r.Cluster, f.History, joined.First, f.Last, f.Time, int64(len(data)+len(part))), append(data, part...)
	}
	if len(data) == 0 {
		return nil
	}
	return put(joined, data)
}
