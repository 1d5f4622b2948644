package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
)

// farTrip is as long as the last release can bear. With a shorter one, noise hides the waiting.
const farTrip = 120 * time.Millisecond

// idleRuns is how many local runs a median is taken from.
const idleRuns = 3

// idleCost is what one program takes on a cluster that needs no change.
type idleCost struct {
	status, local, far time.Duration
	commands           string // to a worker, and to the busiest master
}

// trips is how many round trips in a row explain the difference between the two distances.
func (c idleCost) trips() float64 { return float64(c.far-c.local) / float64(farTrip) }

// roundTrips prints the table of an apply with nothing to do, beside the last release.
func (b *bench) roundTrips(ctx context.Context, w io.Writer) error {
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	if err := b.anyCluster(ctx); err != nil {
		return err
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
		"| at %s | %s | %s |\n| round trips in a row | %.0f | %.0f |\n| commands to a worker, and to a master | %s | %s |\n", releasedCommit,
		seconds(then.local), seconds(now.local), then.local.Seconds()/then.status.Seconds(), now.local.Seconds()/now.status.Seconds(),
		farTrip, seconds(then.far), seconds(now.far), then.trips(), now.trips(), then.commands, now.commands)
	return err
}

// anyCluster keeps a healthy cluster of the lab, or else installs one.
func (b *bench) anyCluster(ctx context.Context) error {
	_, err := runProgram(ctx, b.binary, io.Discard, "status", b.inventory())
	if err == nil {
		_, err = b.apply(ctx, "base")
	}
	if err == nil {
		return nil
	}
	if _, err := b.bare(ctx); err != nil {
		return err
	}
	_, err = b.apply(ctx, "base")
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
	if c.status, c.local, err = b.idleTimes(ctx, binary, log); err != nil {
		return c, err
	}
	var debug bytes.Buffer
	counting := exec.CommandContext(ctx, binary, "apply", "--debug", b.inventory())
	counting.Stderr = &debug
	if err := counting.Run(); err != nil {
		return c, err
	}
	c.commands = fmt.Sprintf("%d, %d", mostCommands(debug.String(), named(b.lab, "worker")), mostCommands(debug.String(), b.result.masters))
	c.far, err = unchanged(b.applyAcross(ctx, slowline.Shape{RoundTrip: farTrip}, lab.InventoryOptions{Failover: b.speed}, binary, name+"-far"))
	say("%s: status %s; apply %s and %s", name, seconds(c.status), seconds(c.local), seconds(c.far))
	return c, err
}

// idleTimes returns the medians of status, and of an apply with nothing to do.
func (b *bench) idleTimes(ctx context.Context, binary string, log io.Writer) (status, apply time.Duration, _ error) {
	if _, err := settle(ctx); err != nil {
		return 0, 0, err
	}
	var statuses, applies []float64
	for range idleRuns {
		r, err := runProgram(ctx, binary, log, "status", b.inventory())
		if err != nil {
			return 0, 0, err
		}
		took, err := unchanged(runProgram(ctx, binary, log, "apply", b.inventory()))
		if err != nil {
			return 0, 0, err
		}
		statuses, applies = append(statuses, float64(r.took)), append(applies, float64(took))
	}
	_, ofStatus, _ := spread(statuses)
	_, ofApply, _ := spread(applies)
	return time.Duration(ofStatus), time.Duration(ofApply), nil
}

// unchanged returns the time of a run, which must have changed nothing.
func unchanged(r run, err error) (time.Duration, error) {
	if i := slices.IndexFunc(r.events, func(e phase.Event) bool { return e.Kind == phase.Finished }); err == nil && i >= 0 {
		err = fmt.Errorf("apply on a finished cluster changed something in the phase %s", r.events[i].Phase)
	}
	return r.took, err
}

// mostCommands counts the lines of --debug for the busiest of the hosts.
func mostCommands(debug string, hosts []string) (most int) {
	for _, name := range hosts {
		most = max(most, strings.Count(debug, "debug    "+name+" "))
	}
	return most
}
