package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// everyday is what one program takes on a cluster that it has installed itself.
type everyday struct{ install, apply, status time.Duration }

// besideTheRelease prints the table of an install, an apply with nothing to do and status, and what it costs to
// turn the log on. It leaves this program's cluster.
func (b *bench) besideTheRelease(ctx context.Context, w io.Writer) error {
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	then, err := b.everydayOf(ctx, released, "beside-released")
	if err != nil {
		return fmt.Errorf("%s: %w", releasedCommit, err)
	}
	now, err := b.everydayOf(ctx, b.binary, "beside")
	if err != nil {
		return err
	}
	line := func(what string, then, now time.Duration) string {
		return fmt.Sprintf("| %s | %s | %s | %.2f |\n", what, seconds(then), seconds(now), now.Seconds()/then.Seconds())
	}
	_, err = fmt.Fprintf(w, "\n| With each program's defaults | %s | now | ratio |\n|---|---:|---:|---:|\n%s%s%s", releasedCommit,
		line("install on bare hosts", then.install, now.install), line("`apply`, nothing to do", then.apply, now.apply), line("`status`", then.status, now.status))
	if err != nil {
		return err
	}
	without, with, err := b.turnOnTheLog(ctx)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "\nThe slowest of %d writes a second took %d ms without a log, and %d ms while it was turned on.\n",
		steadyWrites, without.Milliseconds(), with.Milliseconds())
	return err
}

const (
	steadyWrites = 200
	// backlog is the number of revisions that etcd holds when the log is turned on. Reading them would block writes.
	backlog    = 30_000
	turnOnTime = 15 * time.Second
)

// turnOnTheLog returns the slowest write before the recorders start without any log, and while they do. The timers
// rest meanwhile, because their backup is no cost of the log.
func (b *bench) turnOnTheLog(ctx context.Context) (without, with time.Duration, err error) {
	masters := b.result.masters
	onMasters := func(script string) error {
		for _, name := range masters {
			if _, err := b.lab.Exec(ctx, name, "sh", "-ec", script); err != nil {
				return err
			}
		}
		return nil
	}
	slowestAfter := func(script string) (time.Duration, error) {
		return weight.SlowestWrite(ctx, b.lab, masters, steadyWrites, func() error {
			err := onMasters(script)
			phase.Pause(ctx, turnOnTime)
			return err
		})
	}
	logs := path.Join(templates.BackupDir, clusterName, "log")
	if err := onMasters(fmt.Sprintf("systemctl stop %s %s; rm -rf %s %s", templates.BackupTimer, templates.LogService, logs, templates.LogStatePath)); err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, onMasters("systemctl start "+templates.BackupTimer)) }()
	if _, err := weight.Churn(ctx, b.lab, masters, backlog); err != nil {
		return 0, 0, err
	}
	if _, err := settle(ctx); err != nil {
		return 0, 0, err
	}
	if without, err = slowestAfter("true"); err != nil {
		return 0, 0, err
	}
	if with, err = slowestAfter("systemctl start " + templates.LogService); err != nil {
		return 0, 0, err
	}
	return without, with, onMasters("ls " + logs + "/*/*/*.log") // the recorders have worked
}

func (b *bench) everydayOf(ctx context.Context, binary, name string) (e everyday, _ error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return e, err
	}
	defer func() { _ = log.Close() }()
	if _, err := b.bare(ctx); err != nil {
		return e, err
	}
	if _, err := settle(ctx); err != nil {
		return e, err
	}
	r, err := runProgram(ctx, binary, log, "apply", b.inventory())
	if err != nil {
		return e, err
	}
	e.install = r.took
	e.status, e.apply, err = b.idleTimes(ctx, binary, log)
	say("%s: install %s, apply %s, status %s", name, seconds(e.install), seconds(e.apply), seconds(e.status))
	return e, err
}
