package cli

import (
	"context"
	"os"
	"sync"
)

// interrupts handles signals. The first asks a run to stop at its next safe point;
// the second cancels the context. If no run is changing hosts, the first cancels it.
type interrupts struct {
	stop   chan struct{} // closed by the first signal
	cancel context.CancelFunc

	mu      sync.Mutex
	running bool // a run with safe points is in progress
}

type interruptsKey struct{}

// Interruptible returns a context that lets cmd.Execute react to signals. It calls
// release when the next signal should kill the process as usual.
func Interruptible(ctx context.Context, signals <-chan os.Signal, release func()) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	i := &interrupts{stop: make(chan struct{}), cancel: cancel}
	go func() {
		<-signals
		if i.requestStop() {
			<-signals
		}
		release()
		cancel()
	}()
	return context.WithValue(ctx, interruptsKey{}, i)
}

// requestStop closes stop and reports whether a run is watching it.
func (i *interrupts) requestStop() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	close(i.stop)
	return i.running
}

// StopSignal returns a Runner.Stop, or nil if ctx is not from Interruptible. Once the
// runner has called it, the first signal no longer cancels ctx.
func StopSignal(ctx context.Context) func() <-chan struct{} {
	i, ok := ctx.Value(interruptsKey{}).(*interrupts)
	if !ok {
		return nil
	}
	return func() <-chan struct{} {
		i.mu.Lock()
		defer i.mu.Unlock()
		i.running = true
		return i.stop
	}
}

// InterruptHelp explains signals in the help of each verb that changes hosts.
const InterruptHelp = `The first interrupt (Ctrl-C, SIGTERM) finishes the current change, stops at the
next safe point and reports how far the run got. The second stops waiting; commands
already running on hosts continue. The third exits immediately. Run the same
command again to resume.`
