package facts

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
)

// Restart is the last restart of one of our components. All times in this file are by this machine's clock.
type Restart struct {
	Component   string
	At          time.Time // when the former process ended
	OutOfMemory bool
	MemoryLimit int64 // in bytes; 0 for none
	ExitCode    int   // of a container
}

// Span is the time in which an operation of ours ran.
type Span struct{ From, To time.Time }

// Memory is that of a host, in bytes.
type Memory struct{ Total, Available int64 }

// Beside says what was there for a process with that limit.
func (m Memory) Beside(limit int64) string {
	text := fmt.Sprintf("the host has %s of %s free", units.Bytes(m.Available), units.Bytes(m.Total))
	if limit > 0 {
		return "its limit is " + units.Bytes(limit) + ", and " + text
	}
	return text
}

const (
	// RecentRestart is how long a restart is worth a warning.
	RecentRestart = time.Hour
	// afterOperation is short, because a verb ends only when the components that it has restarted work again.
	afterOperation = 10 * time.Second
	// After a boot, components crash until those work that they need.
	afterBoot = 3 * time.Minute
	// Before a boot they have missed that host. A kubelet makes another attempt every five minutes.
	beforeBoot = 6 * time.Minute
)

// FromHost converts a time of the host's clock.
func (h Host) FromHost(t time.Time) time.Time {
	if h.Clock == nil {
		return t
	}
	return t.Add(-h.Clock.Offset.Duration())
}

// Finding returns what the logs say of a component. It is empty if they were not read.
func (h Host) Finding(c diagnose.Component) diagnose.Finding {
	for _, f := range h.Logs.Findings {
		if f.Component == c {
			return f
		}
	}
	return diagnose.Finding{}
}

// UnplannedRestarts returns the recent restarts on a host that neither a verb of ours nor a boot explains.
func (st *Cluster) UnplannedRestarts(h Host) []Restart {
	if h.SSH != OK || st.OutOfService(h.Name) || len(st.Running) > 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(h.Restarts), func(r Restart) bool {
		return st.At.Sub(r.At) > RecentRestart || !r.OutOfMemory && st.explains(h, r.At)
	})
}

func (st *Cluster) explains(on Host, end time.Time) bool {
	for _, h := range st.Hosts {
		booted := st.At.Add(-h.Uptime.Duration())
		switch {
		case h.Uptime == 0, end.After(booted.Add(afterBoot)):
		case h.Name == on.Name, h.Role != inventory.RoleWorker && end.After(booted.Add(-beforeBoot)):
			return true
		}
		for _, run := range h.Operations {
			if !end.Before(run.From) && !end.After(run.To.Add(afterOperation)) {
				return true
			}
		}
	}
	return false
}
