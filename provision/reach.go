package provision

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
)

// How long status waits for a connection. A silent host gets three times what the others
// took, clamped between leastPatience and mostPatience. A host that has sent its SSH
// banner gets mostPatience. A dead host must not delay the report, and a slow one must not
// be reported dead.
const (
	leastPatience = 1300 * time.Millisecond
	mostPatience  = 2500 * time.Millisecond
	// dialBudget bounds a dial that continues in the background. A later probe can still use
	// its connection.
	dialBudget = 10 * time.Second
)

// dialled is the result of one dial.
type dialled struct {
	name string
	conn host.Host
	err  error
}

// ConnectSoon dials all hosts in the background. Using a host blocks until it connects or
// the wait times out. The hosts are read-only. The caller closes the Site, and ctx must
// outlive it.
func ConnectSoon(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial) *Site {
	return ConnectWithin(ctx, c, baseDir, dial, StatusBudget)
}

// ConnectWithin is ConnectSoon with all host timeouts scaled by budget / StatusBudget.
func ConnectWithin(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial, budget time.Duration) *Site {
	s := newSite(c, baseDir)
	s.stretch = float64(budget) / float64(StatusBudget)
	began := time.Now()
	s.dial, s.began = dial, began
	s.pending = map[string]chan struct{}{}
	for _, h := range c.Spec.Hosts {
		s.pending[h.Name] = make(chan struct{})
	}
	s.members = s.newMembers()
	results := make(chan dialled, len(c.Spec.Hosts))
	for _, h := range c.Spec.Hosts {
		s.dialSoon(ctx, h, func(d dialled) { results <- d })
	}
	go s.settle(began, results, len(c.Spec.Hosts))
	return s
}

// stretched scales a host timeout to the session's status budget.
func (s *Site) stretched(d time.Duration) time.Duration {
	if s.stretch == 0 {
		return d
	}
	return time.Duration(float64(d) * s.stretch)
}

// dialSoon dials one host in the background and records the result.
func (s *Site) dialSoon(ctx context.Context, ih inventory.Host, tell func(dialled)) {
	s.mu.Lock()
	s.dialling[ih.Name] = true
	s.mu.Unlock()
	go func() {
		ctx, cancel := context.WithTimeout(host.WhenGreeted(ctx, func() { s.hear(ih.Name) }), dialBudget)
		defer cancel()
		conn, err := s.dial(ctx, s.Cluster, ih, s.BaseDir)
		s.keep(dialled{ih.Name, conn, err})
		tell(dialled{ih.Name, conn, err})
	}()
}

// hear records that a host has sent its SSH banner and is worth waiting for.
func (s *Site) hear(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard[name] = true
}

// keep records the result of a dial. It closes a connection that arrives after Close.
func (s *Site) keep(d dialled) {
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
	s.release(d.name)
}

// release unblocks callers waiting for a host. The caller holds s.mu.
func (s *Site) release(name string) {
	if waiting := s.pending[name]; waiting != nil {
		close(waiting)
		delete(s.pending, name)
	}
}

// settle stops waiting for hosts that take much longer than the others.
func (s *Site) settle(began time.Time, results <-chan dialled, total int) {
	least, most := s.stretched(leastPatience), s.stretched(mostPatience)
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
			s.giveUp(took, took >= most)
			if took >= most {
				return
			}
			timer.Reset(most - took)
		}
	}
}

// giveUp marks silent pending hosts unreachable, or every pending host if all is set.
func (s *Site) giveUp(took time.Duration, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.pending {
		if s.heard[name] && !all {
			continue
		}
		s.down[name] = &host.UnreachableError{Host: name, Address: s.address(name),
			Err: fmt.Errorf("no SSH connection within %s", took.Round(100*time.Millisecond))}
		s.release(name)
	}
}

func (s *Site) address(name string) string {
	ih, _ := s.Cluster.HostByName(name)
	return ih.Address
}

// Redial dials the disconnected hosts in the background.
func (s *Site) Redial(ctx context.Context) {
	for _, ih := range s.Cluster.Spec.Hosts {
		s.mu.Lock()
		idle := s.hosts[ih.Name] == nil && !s.dialling[ih.Name]
		s.mu.Unlock()
		if idle {
			s.dialSoon(ctx, ih, func(dialled) {})
		}
	}
}
