package diagnose

import (
	"context"
	"fmt"
	"slices"
	"time"

	shared "github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// CrashError means that a component will not come up, however long one waits.
type CrashError struct{ Finding }

// Is lets packages outside provision recognize the error.
func (e *CrashError) Is(target error) bool { return target == shared.ErrCrash }

func (e *CrashError) Error() string {
	witness := e.Component
	if !e.mountFailed.IsZero() { // the pod has no log yet
		witness = Kubelet
	}
	return fmt.Sprintf("%s\n  see `%s` on %s", e.Finding, witness.Log(), e.Host)
}

const (
	// readEvery keeps a wait from loading the host that it waits for.
	readEvery = 3 * time.Second
	// A read starts dozens of processes. A slow host rests for restFactor times as long as that took
	// it, or the reads would starve the components that the wait is for.
	restFactor  = 5
	longestRest = 2 * time.Minute
	// patience is how long runs must go on failing to make a loop. The kubelet starts the second
	// run at once, the third after ten seconds, and the fourth only after thirty.
	patience = 8 * time.Second
)

// permanent lists the kinds that the next run of the component will meet again. A port may be
// held by the run before, and a refused certificate may be that of a peer that restarts next.
var permanent = []Kind{BadConfig, BadCertificateFile, DamagedData, LogOutOfRange, MissingProgram, Swap}

// Permanent reports whether the next run of the component will end in the same way.
func (k Kind) Permanent() bool { return slices.Contains(permanent, k) }

// Watch tells a wait for components of one host when it has become hopeless. It is not safe for
// concurrent use.
type Watch struct {
	since      time.Time
	components []Component
	read       time.Time
	rest       time.Duration // after that read
	// firstFailure is when each component's first failed run began. The kubelet soon deletes its log.
	firstFailure map[Component]time.Time
	// firstMount is the first Finding.mountFailed of each component, for as long as it has one.
	firstMount map[Component]time.Time
}

// NewWatch watches the runs that began after since, which is a time of this machine.
func NewWatch(since time.Time, components ...Component) *Watch {
	return &Watch{since: since, components: components, read: time.Now(), firstFailure: map[Component]time.Time{}, firstMount: map[Component]time.Time{}}
}

// Check returns a *CrashError if a component has failed for a permanent reason, or again and
// again, and does not run now. A host path that cannot be mounted counts too.
// Otherwise it returns nil, also if the host did not answer.
// It asks the host at most every three seconds, so it can be called in every round of a wait.
func (w *Watch) Check(ctx context.Context, h host.Reader) error {
	if time.Since(w.read) < max(readEvery, w.rest) {
		return nil
	}
	// Measured before the round trip, so that a slow link cannot make an earlier run count.
	window := time.Since(w.since)
	findings, err := Read(ctx, h, w.components...)
	w.read, w.rest = time.Now(), 0
	if err == nil || ctx.Err() != nil { // any other error may be that of a host that boots
		w.rest = min(restFactor*(time.Since(w.since)-window), longestRest)
	}
	for _, f := range findings {
		if w.hopeless(f, window) || w.unmountable(f) {
			return &CrashError{f}
		}
	}
	return nil
}

// hopeless judges the failed runs that began within the window.
func (w *Watch) hopeless(f Finding, window time.Duration) bool {
	for _, run := range f.failures {
		if run.age < 0 || run.age > window || run.kind == Dependency {
			continue
		}
		began := w.read.Add(-run.age)
		first, seen := w.firstFailure[f.Component]
		if !seen || began.Before(first) {
			first, w.firstFailure[f.Component] = began, began
		}
		if f.Crashing && !f.Running && f.Kind == run.kind && (run.kind.Permanent() || began.Sub(first) >= patience) {
			return true
		}
	}
	return false
}

// unmountable reports whether the kubelet goes on failing to mount a host path. Such a pod has no
// runs to judge. One complaint is not enough: the path may have been made since.
func (w *Watch) unmountable(f Finding) bool {
	if w.firstMount[f.Component].IsZero() || f.mountFailed.IsZero() {
		w.firstMount[f.Component] = f.mountFailed
	}
	return f.mountFailed.Sub(w.firstMount[f.Component]) >= patience
}
