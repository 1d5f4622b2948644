package phase

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

// Sayer returns a function that reports command output under ctx's phase.
func Sayer(ctx context.Context) func(string) {
	return func(line string) { Say(ctx, line) }
}

// Teller returns a function that reports notices under ctx's phase.
func Teller(ctx context.Context) func(string) {
	return func(text string) { Tell(ctx, text) }
}

// Announce returns a phase that only prints a message.
func Announce(name, text string, data Data) Phase {
	return Phase{Name: name, Gate: []Check{{Name: name, Run: func(ctx context.Context) error {
		TellData(ctx, text, data)
		return nil
	}}}}
}

// Pause waits; false when ctx ended first.
func Pause(ctx context.Context, d time.Duration) bool {
	if timing.Sleep(ctx, d) != nil {
		return false
	}
	Forget(ctx)
	return true
}
