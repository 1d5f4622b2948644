package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// ErrReadOnly means that a plan tried to change something, which is a bug.
var ErrReadOnly = errors.New("a read-only run tried to change the cluster")

// LockedError means that another operation is running. Nothing was changed.
type LockedError struct {
	Cluster string
	Holder  host.Holder
	Host    string        // where the lock was found
	Age     time.Duration // how long the lock has been held
	Err     error         // *host.BusyError or *host.WorkingError
}

func (e *LockedError) Error() string {
	if working, ok := errors.AsType[*host.WorkingError](e.Err); ok {
		return fmt.Sprintf("cluster %s: %s\nwhy: two operations at a time would undo each other; nothing was changed\nrun: wait for them to finish, or stop them on %s, then run the same command again",
			e.Cluster, working, working.Host)
	}
	return fmt.Sprintf("cluster %s is held by %s, running %q (pid %d) for %s; lock found on %s\nwhy: two operations at a time would undo each other; nothing was changed\nrun: wait, and follow its progress with ha-install history INVENTORY; if that process died or lost its connection, the lock expires within %s",
		e.Cluster, cmp.Or(e.Holder.Operator, "somebody"), e.Holder.Command, e.Holder.PID, e.Age, e.Host, host.LockExpiry)
}

func (e *LockedError) Unwrap() error { return e.Err }

// clusterLock is held on every host of the session. It is valid while a majority of the masters
// confirms it.
type clusterLock struct {
	id      string
	who     host.Holder
	epoch   int
	masters []string
	journal *journal
	fence   context.CancelCauseFunc // cancels the operation

	changes atomic.Int64 // number of changes started

	mu     sync.Mutex
	held   map[string]host.Lock // by host
	fenced *host.FencedError
}

// WithLock runs do while holding the lock on every host, and records the events of run in
// the masters' journals. If another operation takes over, it cancels do's context and
// returns *host.FencedError.
func (s *Session) WithLock(ctx context.Context, verb string, run *phase.Runner, do func(context.Context) error) error {
	ctx, fence := context.WithCancelCause(ctx)
	defer fence(nil)
	l, err := s.takeLock(ctx, verb, fence)
	if err != nil {
		return err
	}
	defer l.release()
	s.lock = l
	defer func() { s.lock = nil }()
	l.journal.begin(s, l.who, l.epoch)
	l.journal.listen(run)
	err = do(ctx)
	if lost := l.lost(); lost != nil && err != nil {
		err = lost
	}
	l.journal.end(ctx, s, run.Tally(), err)
	return err
}

// checkMayChange must pass before every change to a host, etcd membership or an API object. Reads
// need no lock.
func (s *Session) checkMayChange(ctx context.Context) error {
	if s.readOnly {
		return ErrReadOnly
	}
	if s.lock == nil {
		return phase.MayChange(ctx)
	}
	return s.lock.confirm(ctx)
}

// takeLock locks all hosts or none. It locks the master with the lowest address before the
// others, so one of two simultaneous runs wins.
func (s *Session) takeLock(ctx context.Context, verb string, fence context.CancelCauseFunc) (*clusterLock, error) {
	masters := s.Remaining(lockOrder(s.Cluster))
	if len(masters) == 0 {
		return nil, &UnreachableError{Err: errors.New("no master that is in service can be reached")}
	}
	l := &clusterLock{id: newOperationID(), journal: newJournal(), fence: fence, held: map[string]host.Lock{}}
	for _, h := range masters {
		l.masters = append(l.masters, h.Name)
	}
	l.who = s.lockIdentity(l.id, verb, os.Getpid())
	take := func(ctx context.Context, ih inventory.Host, h host.Host) error {
		held, err := h.Lock(ctx, l.who, host.LockHooks{Before: l.confirm, Fenced: l.onFenced, Noted: l.journal.acknowledge})
		if err == nil {
			l.mu.Lock()
			l.held[ih.Name] = held
			l.mu.Unlock()
		}
		return err
	}
	others := slices.DeleteFunc(slices.Clone(s.Cluster.Spec.Hosts), func(h inventory.Host) bool { return h.Name == masters[0].Name })
	err := s.Each(ctx, masters[:1], take)
	if err == nil {
		err = s.EachOrLeaveOut(ctx, others, take)
	}
	if err == nil {
		l.epoch = l.nextEpoch()
		epoch := fmt.Sprintf("%d.%s", l.epoch, l.id)
		err = s.EachOrLeaveOut(ctx, s.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, _ host.Host) error {
			return l.held[ih.Name].Raise(ctx, epoch)
		})
	}
	if err != nil {
		l.release()
		return nil, s.lockError(err)
	}
	for _, name := range l.masters {
		if held := l.held[name]; held != nil { // a repair may have left a master out just now
			l.journal.to = append(l.journal.to, held)
		}
	}
	return l, nil
}

// lockOrder returns the masters sorted by address. The first one breaks ties between runs.
func lockOrder(c *inventory.Cluster) []inventory.Host {
	masters := c.ControlPlanes()
	slices.SortFunc(masters, func(a, b inventory.Host) int { return a.IP().Compare(b.IP()) })
	return masters
}

func (s *Session) lockError(err error) error {
	var busy *host.BusyError
	var working *host.WorkingError
	switch {
	case errors.As(err, &busy):
		return &LockedError{Cluster: s.Cluster.Metadata.Name, Holder: busy.Holder, Host: busy.Host, Age: busy.Age, Err: err}
	case errors.As(err, &working):
		return &LockedError{Cluster: s.Cluster.Metadata.Name, Host: working.Host, Err: err}
	}
	return err
}

// newOperationID returns a unique ID that sorts by time.
func newOperationID() string {
	var random [3]byte
	_, _ = rand.Read(random[:]) // never fails
	return time.Now().UTC().Format("20060102t150405z") + "-" + hex.EncodeToString(random[:])
}

// nextEpoch returns an epoch above that of every host. A host that missed the last
// increment must not make the epoch go backwards.
func (l *clusterLock) nextEpoch() int {
	highest := 0
	for _, h := range l.held {
		number, _, _ := strings.Cut(h.Epoch(), ".")
		if n, err := strconv.Atoi(number); err == nil {
			highest = max(highest, n)
		}
	}
	return highest + 1
}

// onFenced is called when a host reports that another operation has raised its epoch.
func (l *clusterLock) onFenced(e *host.FencedError) {
	l.mu.Lock()
	if l.fenced == nil {
		l.fenced = e
	}
	l.mu.Unlock()
	l.fence(e)
}

// lost returns why the lock was lost, or nil if no loss is known.
func (l *clusterLock) lost() *host.FencedError {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fenced
}

const (
	// confirmTimeout gives masters time to reconnect.
	confirmTimeout = time.Minute
	confirmPoll    = 50 * time.Millisecond
)

// confirm passes if a majority of the masters confirmed the lock so recently that it
// cannot have expired. After this process was suspended, it waits for new confirmations.
func (l *clusterLock) confirm(ctx context.Context) error {
	if err := phase.MayChange(ctx); err != nil {
		return err
	}
	l.changes.Add(1)
	ctx, cancel := timing.WithTimeout(ctx, confirmTimeout, timing.SurveyTrips)
	defer cancel()
	for {
		if lost := l.lost(); lost != nil {
			return lost
		}
		stale := l.stale()
		if 2*len(stale) < len(l.masters) {
			l.journal.awaitSynced(ctx)
			return nil
		}
		if timing.Sleep(ctx, confirmPoll) != nil {
			return fmt.Errorf("the lock is not confirmed by a majority of the masters; no answer from %s: %w: %w", strings.Join(stale, ", "), host.ErrConnectionLost, ctx.Err())
		}
	}
}

// stale returns the masters that have not confirmed the lock recently.
func (l *clusterLock) stale() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.masters), func(name string) bool { return l.held[name] != nil && l.held[name].Fresh() })
}

// release unlocks all hosts.
func (l *clusterLock) release() {
	var all sync.WaitGroup
	for _, h := range l.held {
		all.Go(h.Release)
	}
	all.Wait()
}

// lockIdentity identifies this operation as a lock holder.
func (s *Session) lockIdentity(id, verb string, pid int) host.Holder {
	return host.Holder{
		Operation: id, Command: cmp.Or(s.Operation.Command, verb), Operator: s.Operation.Operator,
		PID: pid, Since: time.Now().UTC().Truncate(time.Second),
	}
}
