//go:build e2e

package e2e

import (
	"flag"
	"runtime"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/templates/timing"
)

// This file has the bounds of the suites, and what they allow for hosts that share one machine.
// "Conditions" in test/times.md repeats the allowances beside the figures.

// gapLimit is what a drill promises: the longest time without an acknowledged write that a fault may cost.
func gapLimit() time.Duration {
	return drill.Defaults().WriteGap.Duration() + timing.HandshakeTrips**distance
}

// databaseGapLimit is the longest time without an acknowledged row. The operator has needed up to
// 12 s to change the primary.
const databaseGapLimit = 15 * time.Second

// statusLimit detects a status that waits for dead hosts. The process competes with the hosts for the
// cores. TestStatusAnswersInTime checks the five-second promise on a fake clock.
const statusLimit = 9 * time.Second

// An emulated master needs about twenty times as long as a container, and seconds for one login. So status
// gets more time there. One status after the other would starve the control plane that it asks about.
const (
	emulatedStatusTimeout = 2 * time.Minute
	emulatedStatusPause   = time.Minute
)

// fullRate is the writes a second of each probe, as in a drill.
const fullRate = 20

// plannedRate is for planned work, and for a master's boot. To serve the full rate, the hosts need three quarters
// of two cores, and a booting master takes half. Requests then time out, whatever ha-install does.
func plannedRate() int {
	switch {
	case *writeRate > 0:
		return *writeRate
	case runtime.NumCPU() > 2:
		return fullRate
	}
	return 10
}

// writeRate tells full cores from a fault of the product. No make target sets it, so no recorded run has it.
var writeRate = flag.Int("writes", 0, "writes a second of each probe during planned work, instead of the usual rate")

// crowdedRate is for clients beside work that fills two cores by itself, such as a drill under a
// database, Cilium's compilers, or a boot of all hosts. Those drills also get a tenth of the usual lookups.
const crowdedRate = 5

func fewWrites(c *probe.Config) { c.Rate = crowdedRate }

// patientTimeout replaces the drill's 1 s during planned work: a restarting master slows the others down.
const patientTimeout = 3 * time.Second

// asTheyAre makes the probes behave like real clients. A long-lived client may reach an API
// server that is shutting down, and retries after 1 s as client-go does. A new connection
// never reaches one.
func asTheyAre(c *probe.Config) {
	c.Patient = c.Kind == probe.LongLived
	c.Timeout, c.Rate = patientTimeout, min(c.Rate, plannedRate())
}
