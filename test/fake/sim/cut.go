package sim

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// When says how much of the call at a Cut takes effect.
type When int

// The ways in which a call can be cut.
const (
	Before When = iota // the command never reached the host
	Half               // it did a part of its work
	After              // it did its work, the answer was lost
)

func (w When) String() string { return [...]string{"before", "half way through", "after"}[w] }

// Fault is what happens at a Cut.
type Fault int

// The faults. An affected host recovers by itself.
const (
	Dies        Fault = iota // the installer is killed: no further call reaches a host
	Fails                    // this call fails; for a step, only the wait fails
	Disconnects              // the connection to the host drops for a while
	Reboots                  // the host loses power and boots again
	EtcdDies                 // the host's etcd dies until the kubelet restarts it
	Isolates                 // the host's etcd is partitioned for a while
	BreaksDisk               // the host's disk rejects writes
	KillsStep                // a step's shell and its children get SIGKILL: no trap runs
)

func (f Fault) String() string {
	return [...]string{"the installer dies", "one call fails", "the connection is lost", "the host reboots", "its etcd dies", "its etcd is cut off", "the disk is read-only from", "the step is killed"}[f]
}

// How long faults last.
const (
	bootTime     = 15 * time.Second
	lossTime     = 20 * time.Second
	etcdBackOff  = 10 * time.Second
	isolation    = 20 * time.Second
	electionTime = time.Second
	etcdRestart  = 2 * time.Second // until the kubelet restarts a static pod
	actTime      = time.Second     // one act of a step
	connected    = 5 * time.Second // voters must be connected this long before etcd adds a member
)

// Cut is one fault at the Nth call (from 1) of that name to a host.
type Cut struct {
	Host  string
	Name  string
	Nth   int
	When  When
	Fault Fault
	// Victim is the host that the fault affects; default: the called host.
	Victim string
}

func (c Cut) String() string {
	at := ""
	if c.Victim != "" {
		at = c.Victim + ": "
	}
	return fmt.Sprintf("%s%s %s call %d of %q to %s", at, c.Fault, c.When, c.Nth, c.Name, c.Host)
}

// Call is one remote call that was made, a request through a tunnel, or one
// act of a step.
type Call struct {
	Host   string
	Name   string
	Nth    int // from 1, by host and name
	Writes bool
	Parts  int // more than one if the call can be interrupted midway
}

// Moment is the point just after one part of a call took effect. Keep captures the world there,
// and must be called before the Watch callback returns.
type Moment struct {
	Call
	Part int
	Keep func() *State
	// Votes is World.Votes, for which the lock is held already.
	Votes func() []string
}

func (m Moment) String() string {
	return fmt.Sprintf("the installer dies after part %d of %d of call %d of %q to %s", m.Part, m.Parts, m.Nth, m.Name, m.Host)
}

// Watch calls f at every Moment of the runs that follow, under the world's lock.
func (w *World) Watch(f func(Moment)) { w.watch = f }

// after returns d in a Slow world, else 0.
func (w *World) after(d time.Duration) time.Duration {
	if w.Slow {
		return d
	}
	return 0
}

// travel waits for the world's latency.
func (w *World) travel() {
	if w.Latency > 0 {
		<-time.After(w.Latency)
	}
}

// call records a remote call and applies its parts in order, as far as the cut allows.
func (h *Host) call(ctx context.Context, name string, writes bool, parts int, part func(i int) error) error {
	h.w.travel()
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	err := h.reach(ctx)
	if err == nil {
		err = h.fenced(ctx, name, writes)
	}
	if err != nil {
		return fmt.Errorf("%s: %s: %w", h.name, name, err)
	}
	return h.account(name, writes, parts, part)
}

// lockCall is like call, for the calls that acquire the lock.
func (h *Host) lockCall(ctx context.Context, name string, take func() error) error {
	h.w.travel()
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.reach(ctx); err != nil {
		return fmt.Errorf("%s: %s: %w", h.name, name, err)
	}
	return h.account(name, true, 1, once(take))
}

// reach returns an error if the host is unreachable.
func (h *Host) reach(ctx context.Context) error {
	switch {
	case h.w.dead:
		return context.Canceled
	case ctx.Err() != nil:
		return ctx.Err()
	case h.off || h.lost():
		return h.unreachable()
	}
	return nil
}

// lost reports whether the connection to the host is down.
func (h *Host) lost() bool { return time.Now().Before(h.lostUntil) }

// served is like call, for a request through a tunnel.
func (h *Host) served(ctx context.Context, name string, writes bool, serve func() error) error {
	h.w.travel()
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if h.w.dead || h.off {
		return context.Canceled
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return h.account(name, writes, 1, once(serve))
}

// account does the work of call. The caller holds the world's lock.
func (h *Host) account(name string, writes bool, parts int, part func(i int) error) error {
	w := h.w
	of := [2]string{h.name, name}
	w.counts[of]++
	c := Call{h.name, name, w.counts[of], writes, parts}
	w.trace = append(w.trace, c)
	cut := w.dueCut(c)
	upTo := parts
	if cut != nil {
		upTo = map[When]int{Before: 0, Half: parts / 2, After: parts}[cut.When]
		if cut.Fault == BreaksDisk {
			h.ReadOnly = true
		}
	}
	if cut != nil && cut.Victim != "" && cut.Victim != h.name {
		victim := *cut
		victim.Host, victim.Victim, cut = cut.Victim, "", nil
		if victim.When == Before {
			_ = w.hosts[victim.Host].applyFault(victim) // the call itself is not disturbed
		} else {
			defer func() { _ = w.hosts[victim.Host].applyFault(victim) }()
		}
		upTo = parts
	}
	if writes && h.ReadOnly {
		return fmt.Errorf("%s: %s: %w", h.name, name, syscall.EROFS)
	}
	for i := range upTo {
		if err := part(i); err != nil {
			return err
		}
		if writes {
			w.changed(c, i+1)
		}
	}
	if cut != nil {
		return h.applyFault(*cut)
	}
	return nil
}

// dueCut consumes and returns the cut that is due at a call, if any.
func (w *World) dueCut(c Call) *Cut {
	if w.cut == nil || w.cut.Host != c.Host || w.cut.Name != c.Name || w.cut.Nth != c.Nth {
		return nil
	}
	cut := w.cut
	w.cut = nil
	return cut
}

// changed checks the invariants and notifies the watcher after each effect.
func (w *World) changed(c Call, part int) {
	w.inspect(fmt.Sprintf("%q on %s", c.Name, c.Host))
	if w.watch != nil {
		w.watch(Moment{c, part, w.freeze, w.etcd.votes})
	}
}

// applyFault applies a fault to the host and returns the call's error.
func (h *Host) applyFault(cut Cut) error {
	lost := fmt.Errorf("%s: %s: %w", h.name, cut.Name, host.ErrConnectionLost)
	h.w.faulted = true
	switch cut.Fault {
	case Dies:
		h.w.dead = true
		h.w.stop()
	case Disconnects:
		h.lostUntil = time.Now().Add(lossTime)
		h.closeTunnels()
	case Reboots:
		h.powerOff()
	case EtcdDies:
		h.etcdBack, h.unheard = time.Now().Add(etcdBackOff), true
		h.closeTunnels()
	case Isolates:
		h.isolated, h.isolatedUntil = time.Now(), time.Now().Add(isolation)
		if cut.When == After { // the response still arrives
			return nil
		}
	case KillsStep:
		return errStepKilled
	case BreaksDisk:
		return fmt.Errorf("%s: %s: %w", h.name, cut.Name, syscall.EROFS)
	}
	h.w.acceptLosses() // votes lost to the fault are no violation
	return lost
}

// once adapts f to an atomic call of one part.
func once(f func() error) func(int) error { return func(int) error { return f() } }
