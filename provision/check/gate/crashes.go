package gate

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/run/session"
)

const (
	// crashPoll is how often the logs are read while a check blocks.
	crashPoll = 3 * time.Second
	// longestBackOff exceeds a kubelet's longest pause before it restarts a container.
	longestBackOff = 6 * time.Minute
	// startPatience is how long a component that crashed before the wait began may take to run again.
	startPatience = 20 * time.Second
)

// Watched returns the phase with a gate that fails as soon as one of the node's components keeps
// crashing. The error then says why. If the phase changed something, only later crashes count.
func Watched(s *session.Session, ih inventory.Host, p phase.Phase) phase.Phase {
	w := &crashWatch{s: s, ih: ih}
	if do := p.Do; do != nil {
		p.Do = func(ctx context.Context) error {
			defer func() { w.watch = newWatch(time.Now()) }()
			return do(ctx)
		}
	}
	p.Gate = slices.Clone(p.Gate)
	for i, c := range p.Gate {
		p.Gate[i] = w.over(c)
	}
	return p
}

// UnlessCrashing returns the check, which fails for good once one of the master's components keeps
// crashing after since. The zero time includes a crash loop that began before the check.
func UnlessCrashing(s *session.Session, ih inventory.Host, since time.Time, c phase.Check) phase.Check {
	w := &crashWatch{s: s, ih: ih}
	if !since.IsZero() {
		w.watch = newWatch(since)
	}
	return w.over(c)
}

// crashWatch looks for crash loops on one master. Its checks run one at a time.
type crashWatch struct {
	s     *session.Session
	ih    inventory.Host
	watch *diagnose.Watch // nil while it is too early to look
	began time.Time
	// looksBack means that watch also counts crashes from before the wait.
	looksBack bool
}

// lasting are the causes that an old crash is good evidence of. Any other may be gone by now, such as
// a full disk or a drill's kill, while the kubelet still backs off.
var lasting = []diagnose.Kind{diagnose.BadConfig, diagnose.DamagedData, diagnose.LogOutOfRange}

func newWatch(since time.Time) *diagnose.Watch {
	return diagnose.NewWatch(since, append(slices.Clone(diagnose.ControlPlane), diagnose.Kubelet)...)
}

func (w *crashWatch) look(ctx context.Context) error {
	if w.watch == nil {
		if time.Since(w.began) < startPatience {
			return nil
		}
		w.watch, w.looksBack = newWatch(w.began.Add(-longestBackOff)), true
	}
	h, err := w.s.Host(w.ih.Name)
	if err != nil {
		return nil // the check reports that
	}
	err = w.watch.Check(ctx, h)
	if crash, is := errors.AsType[*diagnose.CrashError](err); is && w.looksBack && !slices.Contains(lasting, crash.Kind) {
		w.watch, w.looksBack = newWatch(w.began), false
		return nil
	}
	return err
}

func (w *crashWatch) over(c phase.Check) phase.Check {
	c = whileLoading(w.s, w.ih, endedBy(w.look, c))
	run := c.Run
	c.Run = func(ctx context.Context) error {
		if w.began.IsZero() && !phase.Ahead(ctx) {
			w.began = time.Now()
		}
		return run(ctx)
	}
	return c
}

// endedBy returns the check, which fails for good once look returns an error. It also looks while the
// check runs, because the quorum check does its own waiting.
func endedBy(look func(context.Context) error, c phase.Check) phase.Check {
	run := c.Run
	c.Run = func(ctx context.Context) error {
		if phase.Ahead(ctx) { // nothing waits yet
			return run(ctx)
		}
		running, cancel := context.WithCancel(ctx)
		defer cancel()
		var crash error
		var looking sync.WaitGroup
		looking.Go(func() {
			for crash == nil && phase.Pause(running, crashPoll) {
				crash = look(running)
			}
			cancel()
		})
		err := run(running)
		cancel()
		looking.Wait()
		if err != nil && crash == nil && ctx.Err() == nil {
			crash = look(ctx)
		}
		if err != nil && crash != nil {
			return phase.Final(crash)
		}
		return err
	}
	return c
}
