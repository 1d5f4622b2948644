package changelog

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// maxBacklog is the number of revisions that a watch may begin behind. etcd reads the whole backlog again for each
	// thousand that it sends, and blocks writes meanwhile (etcd-io/etcd#22264).
	maxBacklog = 5000
	// maxToBackup is how far back a log begins to continue a backup. It is lower, because a new backup costs no changes.
	maxToBackup = 2000
	// lookBack is how far before the present a log begins. It then continues a backup that is being taken, or is still
	// on its way from another master.
	lookBack = 500
)

// skipBacklog gives up the revisions whose reading would hold up etcd. The other masters usually have them, and else
// the timer takes a backup. member is the revision of this master's etcd.
func (w *watch) skipBacklog(ctx context.Context, member int64) error {
	if w.last.Records != nil && member-w.last.Number <= maxBacklog {
		return nil
	}
	after := member - lookBack
	if m, found := w.newestBackup(ctx); found && HistoryOf(m) == w.history && member-m.Snapshot.Revision <= maxToBackup {
		after = min(after, m.Snapshot.Revision)
	}
	if after <= w.last.Number {
		return nil
	}
	return w.skipTo(ctx, after, fmt.Sprintf("catching up with revisions %d to %d would have blocked etcd's writes", w.last.Number+1, after))
}

// probe says that the cluster had no higher revision when it was asked.
type probe struct {
	asked    time.Time
	revision int64
}

// probePeriod is a second by default. Its floor keeps a short Interval from loading etcd.
func (w *watch) probePeriod() time.Duration { return max(w.Interval/5, 100*time.Millisecond) }

// probe asks for the cluster's revision, which needs quorum.
func (w *watch) probe(ctx context.Context) (revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	asked := time.Now().UTC()
	got, err := w.client.Get(ctx, anyKey)
	if err != nil {
		return 0, err
	}
	w.probes.Store(&[2]probe{{asked, got.Header.Revision}, w.lastProbes()[0]})
	return got.Header.Revision, nil
}

// lastProbes has the newest first.
func (w *watch) lastProbes() (last [2]probe) {
	if stored := w.probes.Load(); stored != nil {
		last = *stored
	}
	return last
}

func (w *watch) keepProbing(ctx context.Context) {
	for timing.Sleep(ctx, w.probePeriod()) == nil && ctx.Err() == nil {
		_, _ = w.probe(ctx) // without an answer, the next revisions count as late
	}
}

// prompt reports whether a probe proves that a revision did not yet exist shortly before it was seen. The events cannot
// prove that: they look fresh after they have waited in a socket for a recorder that stalled.
func (w *watch) prompt(r Revision) bool {
	for _, p := range w.lastProbes() {
		if p.revision < r.Number && r.Seen.Sub(p.asked) <= w.probePeriod()*3/2 {
			return true
		}
	}
	return false
}

// showLife calls Alive, unless the cluster is ahead and nothing has arrived since the last call. The caller holds the lock.
func (w *watch) showLife() {
	if w.last.Number > w.shown || w.last.Number >= w.lastProbes()[0].revision {
		w.alive()
	}
	w.shown = w.last.Number
}
