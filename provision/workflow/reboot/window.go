package reboot

import (
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory/window"
)

// Window is a time of day on some days of the week. Its zero value is always open.
type Window struct{ times window.Window }

// WindowError means that the window is closed, with hosts left.
type WindowError struct {
	Window Window
	Left   []string
}

func (e *WindowError) Error() string {
	return fmt.Sprintf("%s is closed; not finished: %s\nrun: the same command in the next window", e.Window.times, strings.Join(e.Left, ", "))
}

// ParseWindow reads "22:00-04:00", "Sat,Sun 2-5" or "Mon-Fri 01:30-03:00". "" is always open.
func ParseWindow(text string) (Window, error) {
	times, err := window.Parse(text)
	return Window{times}, err
}

// Contains reports whether the window is open, by the wall clock of t's zone.
func (w Window) Contains(t time.Time) bool { return w.times.Contains(t) }
