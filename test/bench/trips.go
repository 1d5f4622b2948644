package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/slowline"
)

// farTrip is as long as the last release can bear. With a shorter one, noise hides the waiting.
const farTrip = 120 * time.Millisecond

// idleCost is what one program takes on a cluster that needs no change.
type idleCost struct {
	status, local, far time.Duration
}

// trips is how many round trips in a row explain the difference between the two distances.
func (c idleCost) trips() float64 { return float64(c.far-c.local) / float64(farTrip) }

// roundTrips prints the table of an apply with nothing to do, beside the last release.
func (b *bench) roundTrips(ctx context.Context, w io.Writer) error {
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	if _, err := b.apply(ctx, "trips-base"); err != nil { // any healthy cluster of the lab will do
		say("%v", err)
		if _, err := b.bare(ctx); err != nil {
			return err
		}
		if _, err := b.apply(ctx, "trips-base"); err != nil {
			return err
		}
	}
	now, err := b.idleCostOf(ctx, b.binary, "trips")
	if err != nil {
		return err
	}
	then, err := b.idleCostOf(ctx, released, "trips-released")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "\n| `apply`, nothing to do | %s | now |\n|---|---:|---:|\n"+
		"| at 0 ms | %s | %s |\n| the same, as a ratio to `status` | %.1f | %.1f |\n"+
		"| at %s | %s | %s |\n| round trips in a row | %.0f | %.0f |\n", releasedCommit,
		seconds(then.local), seconds(now.local), then.local.Seconds()/then.status.Seconds(), now.local.Seconds()/now.status.Seconds(),
		farTrip, seconds(then.far), seconds(now.far), then.trips(), now.trips())
	return err
}

func (b *bench) idleCostOf(ctx context.Context, binary, name string) (c idleCost, _ error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return c, err
	}
	defer func() { _ = log.Close() }()
	if _, err := runProgram(ctx, binary, log, "apply", b.inventory()); err != nil { // each release has its own files
		return c, err
	}
	if _, err := settle(ctx); err != nil {
		return c, err
	}
	status, err := runProgram(ctx, binary, log, "status", b.inventory())
	if c.status = status.took; err != nil {
		return c, err
	}
	if c.local, err = unchanged(runProgram(ctx, binary, log, "apply", b.inventory())); err != nil {
		return c, err
	}
	c.far, err = unchanged(b.applyAcross(ctx, farTrip, binary, log))
	say("%s: status %s; apply %s and %s", name, seconds(c.status), seconds(c.local), seconds(c.far))
	return c, err
}

// unchanged returns the time of a run, which must have changed nothing.
func unchanged(r run, err error) (time.Duration, error) {
	if i := slices.IndexFunc(r.events, func(e phase.Event) bool { return e.Kind == phase.Finished }); err == nil && i >= 0 {
		err = fmt.Errorf("apply on a finished cluster changed something in the phase %s", r.events[i].Phase)
	}
	return r.took, err
}

func (b *bench) applyAcross(ctx context.Context, roundTrip time.Duration, binary string, log io.Writer) (run, error) {
	line := slowline.New(slowline.Shape{RoundTrip: roundTrip})
	defer line.Close()
	cache, err := os.UserCacheDir()
	if err != nil {
		return run{}, err
	}
	home, far := filepath.Join(b.dir, "far-home"), filepath.Join(b.dir, "far.yaml")
	if err := b.lab.WriteInventory(far, lab.InventoryOptions{Failover: b.speed}); err != nil {
		return run{}, err
	}
	if err := line.Reroute(far, home); err != nil {
		return run{}, err
	}
	return runProgram(ctx, "env", log, "HOME="+home, "XDG_CACHE_HOME="+cache, binary, "apply", far)
}
