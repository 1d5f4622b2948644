package timing

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Link is what one run has measured of the line between the operator and the hosts. The limits
// in the code suit an operator beside the cluster, and grow by the round trips that they cover.
// A nil Link has no delay.
type Link struct {
	mu       sync.Mutex
	hosts    map[string]roundTrips
	bastions int       // that have greeted, and do not forward yet
	opened   time.Time // when the last of them began to
}

type roundTrips struct {
	least, last time.Duration
	loaded      bool // last has waited behind our own upload
}

// maxRoundTrip keeps a line that has stalled from suspending every limit.
const maxRoundTrip = 3 * time.Second

// SlowLink is the round trip from which status mentions the link.
const SlowLink = 100 * time.Millisecond

// farLink is the round trip from which waiting for the link costs more than the hosts' work.
const farLink = 20 * time.Millisecond

type linkKey struct{}

// WithLink returns a context whose SSH connections measure the link, and whose limits follow it.
func WithLink(ctx context.Context) context.Context {
	return context.WithValue(ctx, linkKey{}, &Link{hosts: map[string]roundTrips{}})
}

// LinkOf returns the context's link, or nil.
func LinkOf(ctx context.Context) *Link {
	l, _ := ctx.Value(linkKey{}).(*Link)
	return l
}

// Record notes one round trip to a host's sshd.
func (l *Link) Record(host string, took time.Duration) { l.record(host, took, false) }

// RecordLoaded notes a round trip on a connection that carries an upload.
func (l *Link) RecordLoaded(host string, took time.Duration) { l.record(host, took, true) }

func (l *Link) record(host string, took time.Duration, loaded bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seen, known := l.hosts[host]
	if !known || took < seen.least {
		seen.least = took
	}
	seen.last, seen.loaded = took, loaded
	l.hosts[host] = seen
}

// RoundTrip is what to expect now: the distance of the farthest host, or more while an upload
// fills the line. A full line delays most hosts; one busy host counts only if we upload to it.
func (l *Link) RoundTrip() time.Duration {
	least, last := l.sorted()
	if len(least) == 0 {
		return 0
	}
	return min(max(least[len(least)-1], median(last), l.behindUploads()), maxRoundTrip)
}

func (l *Link) behindUploads() (longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seen := range l.hosts {
		if seen.loaded {
			longest = max(longest, seen.last)
		}
	}
	return longest
}

// Far reports whether it pays to do more work for fewer round trips.
func (l *Link) Far() bool { return l.Distance() >= farLink }

// Distance is the usual host's round trip on an idle line.
func (l *Link) Distance() time.Duration {
	least, _ := l.sorted()
	if len(least) == 0 {
		return 0
	}
	return median(least)
}

func median(sorted []time.Duration) time.Duration { return sorted[(len(sorted)-1)/2] }

func (l *Link) sorted() (least, last []time.Duration) {
	if l == nil {
		return nil, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seen := range l.hosts {
		least, last = append(least, seen.least), append(last, seen.last)
	}
	slices.Sort(least)
	slices.Sort(last)
	return least, last
}

// Allow returns a limit for work that takes d nearby, and crosses the link trips times in a row.
func (l *Link) Allow(d time.Duration, trips int) time.Duration {
	return d + time.Duration(trips)*l.RoundTrip()
}

// Discount takes the link's share out of a measured time. Half a round trip more is put down to
// jitter, so the result is a lower bound. It is never zero, which reports read as "not measured".
func (l *Link) Discount(took time.Duration, trips int) time.Duration {
	return max(took-l.Allow(0, trips)*3/2, min(took, time.Microsecond))
}

// BastionGreeted notes that a login to a bastion has begun. The caller calls done when it ends.
func (l *Link) BastionGreeted() (done func()) {
	if l == nil {
		return func() {}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bastions++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.bastions--
		l.opened = time.Now()
	}
}

// OpenSince returns since when hosts that were dialed at began could have answered. Until its
// bastion forwards, a host's silence means nothing.
func (l *Link) OpenSince(began time.Time) time.Time {
	if l == nil {
		return began
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.bastions > 0:
		return time.Now()
	case l.opened.After(began):
		return l.opened
	}
	return began
}

type patienceKey struct{}

// WithPatience returns a context whose limits are that many times as long, for a user who has said that
// the hosts are slow. It never shortens them.
func WithPatience(ctx context.Context, factor float64) context.Context {
	return context.WithValue(ctx, patienceKey{}, factor)
}

// Allow is Link.Allow with the context's link and patience.
func Allow(ctx context.Context, d time.Duration, trips int) time.Duration {
	if factor, _ := ctx.Value(patienceKey{}).(float64); factor > 1 {
		d = time.Duration(float64(d) * factor)
	}
	return LinkOf(ctx).Allow(d, trips)
}

// WithTimeout is context.WithTimeout for work that crosses the context's link; see Allow.
func WithTimeout(ctx context.Context, d time.Duration, trips int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, Allow(ctx, d, trips))
}

// Round trips in a row, each with room for jitter.
const (
	CallTrips      = 2   // a request on an open connection
	HandshakeTrips = 4   // a tunnel and TLS
	RequestTrips   = 6   // a tunnel, TLS and a request
	ReadTrips      = 16  // a host's first command or file, which starts a shell or SFTP
	LoginTrips     = 20  // TCP, SSH and the first command
	SurveyTrips    = 40  // credentials from a host, then several requests in a row
	StepTrips      = 100 // the checks of one step, one after another
)
