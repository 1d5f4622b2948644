package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/weight"
)

const (
	// restoreTrip is the operator's distance in the far runs of this part.
	restoreTrip = 300 * time.Millisecond
	// deadFor is how long a host has been off when its repair begins.
	deadFor                  = 2 * time.Minute
	spareMaster, spareWorker = "cp-4", "w-2"
	otherWorker              = "w-1"
)

// distances is the time of one verb nearby, and from restoreTrip away.
type distances struct{ near, far time.Duration }

// trips is how many round trips in a row explain the difference.
func (d distances) trips() float64 { return float64(d.far-d.near) / float64(restoreTrip) }

// outageTimes is what one program takes to bring an empty cluster, and its applications, back.
type outageTimes struct {
	worker, fastWorker        workerLoss
	replace, recover, restore distances
	recoverAway, restoreAway  time.Duration // without an API, nearby
}

// outageRun drives one program on clusters that it has installed itself.
type outageRun struct {
	*heavyRun
	outageTimes
}

// outages prints the table of what follows the death of a host, beside the last release. It leaves the spare hosts off.
func (b *bench) outages(ctx context.Context, w io.Writer) error {
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	now, err := b.outagesBy(ctx, b.binary, "outages")
	if err != nil {
		return err
	}
	then, err := b.outagesBy(ctx, released, "outages-released")
	if err != nil {
		return fmt.Errorf("%s: %w", releasedCommit, err)
	}
	return outageTable(w, then, now)
}

func (b *bench) outagesBy(ctx context.Context, program, name string) (outageTimes, error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return outageTimes{}, err
	}
	defer func() { _ = log.Close() }()
	store, err := os.MkdirTemp(b.dir, "backups-")
	if err != nil {
		return outageTimes{}, err
	}
	defer func() { _ = os.RemoveAll(store) }()
	r := &outageRun{heavyRun: &heavyRun{bench: b, program: program, log: log, store: store, line: slowline.New(slowline.Shape{})}}
	defer r.line.Close()
	for _, step := range []func(context.Context) error{r.timeRestores, r.timeRecoveries, r.timeReplacements, r.timeWorkers} {
		if err := step(ctx); err != nil {
			return r.outageTimes, fmt.Errorf("%w; see %s", err, log.Name())
		}
	}
	return r.outageTimes, nil
}

// installOn installs a cluster on bare hosts, with these spares, and returns its inventory's options.
func (r *outageRun) installOn(ctx context.Context, speed inventory.Failover, spares ...string) (lab.InventoryOptions, error) {
	hosts, err := r.bare(ctx)
	if err != nil {
		return lab.InventoryOptions{}, err
	}
	o := lab.InventoryOptions{Hosts: append(hosts, spares...), Failover: speed}
	if err := r.bareSpares(ctx, spares...); err != nil {
		return o, err
	}
	if _, err := r.verb(ctx, 0, o, "apply", "INVENTORY"); err != nil {
		return o, err
	}
	_, err = settle(ctx)
	return o, err
}

func (r *outageRun) bareSpares(ctx context.Context, spares ...string) error {
	for _, name := range spares {
		if err := r.lab.Up(ctx, os.Stderr, name); err != nil {
			return err
		}
		if err := r.lab.Recreate(ctx, name); err != nil {
			return err
		}
		if err := r.lab.AwaitLogin(ctx, name, time.Minute); err != nil {
			return err
		}
	}
	return nil
}

// verb runs the program at a distance. INVENTORY in args stands for a file with these options.
func (r *outageRun) verb(ctx context.Context, roundTrip time.Duration, o lab.InventoryOptions, args ...string) (time.Duration, error) {
	home, file := filepath.Join(r.dir, "far-home"), filepath.Join(r.dir, "outage.yaml")
	if err := r.lab.WriteInventory(file, o); err != nil {
		return 0, err
	}
	command := []string{r.program}
	if roundTrip > 0 {
		cache, err := os.UserCacheDir()
		if err != nil {
			return 0, err
		}
		r.line.Reshape(slowline.Shape{RoundTrip: roundTrip})
		if err := r.line.Reroute(file, home); err != nil {
			return 0, err
		}
		command = []string{"env", "HOME=" + home, "XDG_CACHE_HOME=" + cache, r.program}
	}
	command = append(command, args...)
	command[slices.Index(command, "INVENTORY")] = file
	ran, err := runProgram(ctx, command[0], r.log, command[1:]...)
	say("%s at %s: %s", args[0], roundTrip, seconds(ran.took))
	return ran.took, err
}

// outageOf is verb, and also returns the time without an API.
func (r *outageRun) outageOf(
	ctx context.Context, roundTrip time.Duration, o lab.InventoryOptions, args ...string,
) (took, away time.Duration, _ error) {
	endpoint, err := r.endpoint(ctx)
	if err != nil {
		return 0, 0, err
	}
	outage, err := weight.LongestOutage(ctx, endpoint, r.line, func() (err error) {
		took, err = r.verb(ctx, roundTrip, o, args...)
		return err
	})
	return took, outage.Lasted, err
}

func (r *outageRun) timeRestores(ctx context.Context) error {
	o, err := r.installOn(ctx, r.speed)
	if err != nil {
		return err
	}
	if _, err := r.verb(ctx, 0, o, "backup", "create", "--directory", r.store, "INVENTORY"); err != nil {
		return err
	}
	name, err := newest(r.store)
	if err != nil {
		return err
	}
	from := filepath.Join(r.store, clusterName, name)
	restore := []string{"restore", "--confirm", clusterName, "--backup-directory", r.store, "--again", "--from", from, "INVENTORY"}
	times := &r.outageTimes
	if times.restore.near, times.restoreAway, err = r.outageOf(ctx, 0, o, restore...); err != nil {
		return err
	}
	times.restore.far, err = r.verb(ctx, restoreTrip, o, restore...)
	return err
}

func (r *outageRun) timeRecoveries(ctx context.Context) (err error) {
	times := &r.outageTimes
	if times.recover.near, times.recoverAway, err = r.recoverAt(ctx, 0); err != nil {
		return err
	}
	times.recover.far, _, err = r.recoverAt(ctx, restoreTrip)
	return err
}

func (r *outageRun) recoverAt(ctx context.Context, roundTrip time.Duration) (took, away time.Duration, _ error) {
	o, err := r.installOn(ctx, r.speed)
	if err != nil {
		return 0, 0, err
	}
	lost, err := r.loseQuorum(ctx)
	if err != nil {
		return 0, 0, err
	}
	return r.outageOf(ctx, roundTrip, o,
		"recover", "--confirm", clusterName, "--backup-directory", r.store, "--lost", strings.Join(lost, ","), "INVENTORY")
}

func (r *outageRun) timeReplacements(ctx context.Context) (err error) {
	times := &r.outageTimes
	if times.replace.near, err = r.replaceAt(ctx, 0); err != nil {
		return err
	}
	times.replace.far, err = r.replaceAt(ctx, restoreTrip)
	return err
}

// replaceAt times the whole command, which ends when the cluster can lose a master again and has been verified.
func (r *outageRun) replaceAt(ctx context.Context, roundTrip time.Duration) (time.Duration, error) {
	o, err := r.installOn(ctx, r.speed)
	if err != nil {
		return 0, err
	}
	if err := r.bareSpares(ctx, spareMaster); err != nil {
		return 0, err
	}
	lost := r.result.masters[len(r.result.masters)-1]
	if err := r.lab.PowerOff(ctx, lost); err != nil {
		return 0, err
	}
	phase.Pause(ctx, deadFor)
	o.Hosts = append(o.Hosts, spareMaster)
	took, err := r.verb(ctx, roundTrip, o, "replace", "--confirm", lost, "--backup-directory", r.store, "--with", spareMaster, "INVENTORY", lost)
	return took, errors.Join(err, r.lab.PowerOff(ctx, spareMaster)) // the next cluster does not know it
}

// outageTable lacks recover with a full database, which is a row of the part weight.
func outageTable(w io.Writer, then, now outageTimes) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| After the death of a host | %s | now | ratio |\n|---|---:|---:|---:|\n", releasedCommit)
	timed := func(what string, of func(outageTimes) time.Duration) {
		fmt.Fprintf(&b, "| %s | %s | %s | %.2f |\n", what, seconds(of(then)), seconds(of(now)), of(now).Seconds()/of(then).Seconds())
	}
	counted := func(verb string, then, now distances) {
		fmt.Fprintf(&b, "| `%s`, round trips in a row | %.0f | %.0f | %.2f |\n", verb, then.trips(), now.trips(), now.trips()/then.trips())
	}
	timed("a dead node leaves the Services", func(t outageTimes) time.Duration { return t.worker.service })
	timed("its Deployment's pod runs again", func(t outageTimes) time.Duration { return t.worker.deployment })
	timed("the same with `failover: fast`", func(t outageTimes) time.Duration { return t.fastWorker.deployment })
	timed("its StatefulSet's pod, with an attached volume, from the start of `remove --dead`", func(t outageTimes) time.Duration {
		return t.worker.statefulSet
	})
	timed("`replace` of a master that has been dead for two minutes", func(t outageTimes) time.Duration { return t.replace.near })
	timed("`recover`, nearby and empty, without an API", func(t outageTimes) time.Duration { return t.recoverAway })
	timed("`restore`, without an API", func(t outageTimes) time.Duration { return t.restoreAway })
	timed("`restore` in all, from "+restoreTrip.String()+" away", func(t outageTimes) time.Duration { return t.restore.far })
	counted("replace", then.replace, now.replace)
	counted("recover", then.recover, now.recover)
	counted("restore", then.restore, now.restore)
	_, err := io.WriteString(w, b.String())
	return err
}
