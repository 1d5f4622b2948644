package session

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// dialBudget bounds a dial that continues in the background. A later probe can still use
// its connection.
const dialBudget = 10 * time.Second

// farDialBudget replaces it where waits follow the link. It holds a slow login to a bastion and
// one to the host.
const farDialBudget = time.Minute

// dialResult is the result of one dial.
type dialResult struct {
	name string
	conn host.Host
	err  error
}

// ConnectAsync dials all hosts in the background. Using a host blocks until it connects or
// the wait times out. The hosts are read-only. The caller closes the session, and ctx must
// outlive it.
//
// If ctx measures the link (timing.WithLink), it first waits for the logins of hosts that have
// greeted. The link is then known, and a slow login uses up no query's limit.
func ConnectAsync(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial) *Session {
	return ConnectWithin(ctx, c, baseDir, dial, 0)
}

// ConnectWithin is ConnectAsync with all host timeouts scaled by budget / StatusBudget.
// With 0, they suit the number of hosts.
func ConnectWithin(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial, budget time.Duration) *Session {
	s := newSession(c, baseDir)
	least := timing.MinConnectWait // a dead host must not hold a large cluster up
	s.logins = logins{link: timing.LinkOf(ctx), fixed: budget > 0, ended: make(chan struct{})}
	if budget > 0 {
		s.SetStatusBudget(budget)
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
	if s.logins.link != nil {
		<-s.logins.ended // bounded by the connection deadline
	}
	return s
}

// SetStatusBudget scales all host timeouts of a status by budget / timing.StatusBudget.
func (s *Session) SetStatusBudget(budget time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeoutScale = float64(budget) / float64(timing.StatusBudget)
}

// ScaleTimeout scales a host timeout to the session's status budget.
func (s *Session) ScaleTimeout(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(float64(d) * s.timeoutScale)
}

// dialAsync dials one host in the background and records the result.
func (s *Session) dialAsync(ctx context.Context, ih inventory.Host, tell func(dialResult)) {
	s.mu.Lock()
	s.dialling[ih.Name] = true
	s.mu.Unlock()
	budget := dialBudget
	if s.logins.link != nil {
		budget = farDialBudget
	}
	go func() {
		ctx, cancel := context.WithTimeout(host.WhenGreeted(ctx, func() { s.markGreeted(ih.Name) }), max(budget, s.ScaleTimeout(dialBudget)))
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

// logins is how a session's rounds of status follow the link.
type logins struct {
	link  *timing.Link
	fixed bool          // the user has set the total time, which neither link nor logins extend
	ended chan struct{} // closed when the hosts that answer have logged in
	at    time.Time     // when that was; read it after ended
}

// loggedInNow is for a session that has waited for all its logins.
func loggedInNow(ctx context.Context) logins { return logins{link: timing.LinkOf(ctx), at: time.Now()} }

// stretch returns the link by which waits grow, or nil.
func (l *logins) stretch() *timing.Link {
	if l.fixed {
		return nil
	}
	return l.link
}

// dialPoll is how often the waits for connections are compared with the link.
const dialPoll = 50 * time.Millisecond

// superviseDials stops waiting for hosts that take much longer than the others.
func (s *Session) superviseDials(began time.Time, least time.Duration, results <-chan dialResult, total int) {
	loggedIn := sync.OnceFunc(func() {
		s.logins.at = time.Now()
		close(s.logins.ended)
	})
	defer loggedIn()
	link, most := s.logins.stretch(), s.ScaleTimeout(timing.MaxConnectWait)
	silent, login := most, most
	if link != nil {
		login = max(most, timing.LoginWait)
	}
	timer := time.NewTimer(min(dialPoll, most))
	defer timer.Stop()
	for connected := 0; ; {
		select {
		case d := <-results:
			if d.err == nil {
				connected++
			}
			if connected*2 >= total {
				silent = min(max(least, 3*time.Since(began)), most)
			}
		case <-timer.C:
		}
		waited := time.Since(link.OpenSince(began))
		silentLeft, loginLeft := link.Allow(silent, timing.HandshakeTrips)-waited, link.Allow(login, timing.LoginTrips)-waited
		pending, greeted := s.timeOutDials(time.Since(began), silentLeft <= 0, loginLeft <= 0)
		if pending == 0 {
			return
		}
		if connected > 0 && greeted == 0 {
			loggedIn()
		}
		if silentLeft <= 0 {
			silentLeft = loginLeft
		}
		timer.Reset(min(dialPoll, silentLeft))
	}
}

// timeOutDials marks pending hosts unreachable: the silent ones, or all. It returns how many are
// still pending, and how many of those have greeted.
func (s *Session) timeOutDials(took time.Duration, silent, all bool) (pending, greeted int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.pending {
		switch {
		case s.greeted[name] && !all:
			greeted++
		case silent || all:
			s.down[name] = &host.UnreachableError{Host: name, Address: s.hostAddress(name),
				Err: fmt.Errorf("no SSH connection within %s", took.Round(100*time.Millisecond))}
			s.wakeWaiters(name)
		}
	}
	return len(s.pending), greeted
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

// RoundDeadline returns when a budget ends, in the round that RoundStart has begun. Slow logins
// and a slow link extend it, unless the user has set the total time.
func (s *Session) RoundDeadline(began time.Time, budget time.Duration) time.Time {
	link := s.logins.stretch()
	if link != nil {
		budget += max(0, s.logins.at.Sub(began)-s.ScaleTimeout(timing.UsualLogin))
	}
	return began.Add(link.Allow(budget, timing.SurveyTrips))
}
