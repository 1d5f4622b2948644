package session

import (
	"context"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// How long the other dials wait for the first master to report its lock holder: before and
// after its SSH banner. A dead master must not delay its own replacement.
const (
	headStart         = 500 * time.Millisecond
	lockHolderWait    = 5 * time.Second
	lockHolderTimeout = 10 * time.Second
)

// farGreeting is how late a banner shows that the first master's login would delay the others by seconds.
const farGreeting = 50 * time.Millisecond

// ConnectToChange is Connect for a workflow that changes the cluster. It asks the first
// master before it dials the others, so a held lock returns *LockedError after one login.
// From far away, the logins overlap.
// This is only an early check: the workflow must still take the lock.
func ConnectToChange(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial) (*Session, error) {
	s := newSession(c, baseDir)
	s.Etcd = s.etcdClientFor(c)
	first := lockOrder(c)[0]
	greeted, holder := make(chan struct{}), make(chan *host.BusyError, 1)
	greets := sync.OnceFunc(func() { close(greeted) })
	others, cancelOthers := context.WithCancel(ctx)
	defer cancelOthers()
	go func() {
		s.dialHosts(host.WhenGreeted(ctx, greets), []inventory.Host{first}, dial)
		busy := s.lockHolder(ctx, first)
		if busy != nil {
			cancelOthers() // the other connections are no longer needed
		}
		holder <- busy
	}()
	busy, known := awaitLockHolder(holder, greeted)
	if busy == nil {
		s.dialHosts(others, inventory.WithoutHost(c, first.Name).Spec.Hosts, dial)
	}
	if !known {
		busy = <-holder
	}
	if busy != nil {
		_ = s.Close() // nothing was done
		return nil, s.lockError(busy)
	}
	s.logins = loggedInNow(ctx)
	return s, nil
}

// awaitLockHolder waits for the first master to report its lock holder. known is false on timeout.
func awaitLockHolder(holder <-chan *host.BusyError, greeted <-chan struct{}) (busy *host.BusyError, known bool) {
	began, timeout := time.Now(), time.NewTimer(headStart)
	defer timeout.Stop()
	for {
		select {
		case busy = <-holder:
			return busy, true
		case <-greeted:
			if time.Since(began) > farGreeting {
				return nil, false
			}
			timeout.Reset(lockHolderWait)
			greeted = nil
		case <-timeout.C:
			return nil, false
		}
	}
}

// lockHolder returns the holder of a host's lock. It returns nil if the lock is free or the
// query fails; the workflow checks again when it takes the lock.
func (s *Session) lockHolder(ctx context.Context, ih inventory.Host) *host.BusyError {
	ctx, cancel := timing.WithTimeout(ctx, lockHolderTimeout, timing.ReadTrips)
	defer cancel()
	busy, _ := s.On(ih.Name).Holder(ctx)
	return busy
}
