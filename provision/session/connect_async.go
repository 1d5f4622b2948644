package session

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// dialBudget bounds a dial that continues in the background. A later probe can still use
// its connection.
const dialBudget = 10 * time.Second

// dialResult is the result of one dial.
type dialResult struct {
	name string
	conn host.Host
	err  error
}

// ConnectAsync dials all hosts in the background. Using a host blocks until it connects or
// the wait times out. The hosts are read-only. The caller closes the session, and ctx must
// outlive it.
func ConnectAsync(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial) *Session {
	return ConnectWithin(ctx, c, baseDir, dial, 0)
}

// ConnectWithin is ConnectAsync with all host timeouts scaled by budget / StatusBudget.
// With 0, they suit the number of hosts.
func ConnectWithin(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial, budget time.Duration) *Session {
	s := newSession(c, baseDir)
	least := timing.MinConnectWait // a dead host must not hold a large cluster up
	if budget > 0 {
		s.timeoutScale = float64(budget) / float64(timing.StatusBudget)
		least = s.ScaleTimeout(least)
	}
	began := time.Now()
	s.dial, s.began = dial, began
	s.pending = map[string]chan struct{}{}
	for _, h := range c.Spec.Hosts {
		s.pending[h.Name] = make(chan struct{})
	}
	s.Etcd = s.etcdClientFor(c)
	results := make(chan dialResult, len(c.Spec.Hosts))
	for _, h := range c.Spec.Hosts {
		s.dialAsync(ctx, h, func(d dialResult) { results <- d })
	}
	go s.superviseDials(began, least, results, len(c.Spec.Hosts))
	return s
}

// ScaleTimeout scales a host timeout to the session's status budget.
func (s *Session) ScaleTimeout(d time.Duration) time.Duration {
	return time.Duration(float64(d) * s.timeoutScale)
}

// dialAsync dials one host in the background and records the result.
func (s *Session) dialAsync(ctx context.Context, ih inventory.Host, tell func(dialResult)) {
	s.mu.Lock()
	s.dialling[ih.Name] = true
	s.mu.Unlock()
	go func() {
		ctx, cancel := context.WithTimeout(host.WhenGreeted(ctx, func() { s.markGreeted(ih.Name) }), max(dialBudget, s.ScaleTimeout(dialBudget)))
		defer cancel()
		conn, err := s.dial(ctx, s.Cluster, ih, s.BaseDir)
		s.recordDial(dialResult{ih.Name, conn, err})
		tell(dialResult{ih.Name, conn, err})
	}()
}

// markGreeted records that a host has sent its SSH banner and is worth waiting for.
func (s *Session) markGreeted(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.greeted[name] = true
}

// recordDial records the result of a dial. It closes a connection that arrives after Close.
func (s *Session) recordDial(d dialResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.dialling, d.name)
	switch {
	case d.err != nil:
		s.down[d.name] = d.err
	case s.closed:
		go d.conn.Close()
	default:
		s.hosts[d.name] = host.ReadOnly(d.conn)
		delete(s.down, d.name)
	}
	s.wakeWaiters(d.name)
}

// wakeWaiters unblocks callers waiting for a host. The caller holds s.mu.
func (s *Session) wakeWaiters(name string) {
	if waiting := s.pending[name]; waiting != nil {
		close(waiting)
		delete(s.pending, name)
	}
}

// superviseDials stops waiting for hosts that take much longer than the others.
func (s *Session) superviseDials(began time.Time, least time.Duration, results <-chan dialResult, total int) {
	most := s.ScaleTimeout(timing.MaxConnectWait)
	timer := time.NewTimer(most)
	defer timer.Stop()
	connected := 0
	for ended := 0; ended < total; {
		select {
		case d := <-results:
			ended++
			if d.err == nil {
				connected++
			}
			if connected*2 >= total {
				took := time.Since(began)
				timer.Reset(min(max(least, 3*took), most) - took)
			}
		case <-timer.C:
			took := time.Since(began)
			s.timeOutDials(took, took >= most)
			if took >= most {
				return
			}
			timer.Reset(most - took)
		}
	}
}

// timeOutDials marks silent pending hosts unreachable, or every pending host if all is set.
func (s *Session) timeOutDials(took time.Duration, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.pending {
		if s.greeted[name] && !all {
			continue
		}
		s.down[name] = &host.UnreachableError{Host: name, Address: s.hostAddress(name),
			Err: fmt.Errorf("no SSH connection within %s", took.Round(100*time.Millisecond))}
		s.wakeWaiters(name)
	}
}

func (s *Session) hostAddress(name string) string {
	ih, _ := s.Cluster.HostByName(name)
	return ih.Address
}

// Redial dials the disconnected hosts in the background.
func (s *Session) Redial(ctx context.Context) {
	for _, ih := range s.Cluster.Spec.Hosts {
		s.mu.Lock()
		idle := s.hosts[ih.Name] == nil && !s.dialling[ih.Name]
		s.mu.Unlock()
		if idle {
			s.dialAsync(ctx, ih, func(dialResult) {})
		}
	}
}

// RoundStart returns the start time of a status round. The first round includes connecting.
func (s *Session) RoundStart() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := s.began
	s.began = time.Time{}
	if began.IsZero() {
		return time.Now()
	}
	return began
}
