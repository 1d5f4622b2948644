package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// fullDatabase is the size of the database in the part weight, in megabytes. A flag sets it.
var fullDatabase int64 = 300

// repairLine is the operator's line during recover.
var repairLine = slowline.Shape{RoundTrip: farTrip, Up: 20 * slowline.Mbit, Down: 20 * slowline.Mbit}

// slowTransfer is how long the database needs on the link of the master that is replaced.
const slowTransfer = 310 * time.Second

// idleTimes are medians on a cluster that needs no change.
type idleTimes struct{ status, apply time.Duration }

// weighed is what one program takes on a full cluster.
type weighed struct {
	size            int64 // of the database
	empty, full     idleTimes
	restore         weight.Outage
	restoreOnMaster weight.Outage
	recover         weight.Outage
	emptyReplace    time.Duration
	replace         time.Duration
	replaceFailure  error
}

// heavyRun drives one program on a cluster that it has installed itself.
type heavyRun struct {
	*bench
	weighed
	program string
	current bool // it is not the last release
	log     io.Writer
	store   string // for backups
	backup  string // the one that is restored
	line    *slowline.Line
}

// weigh prints the table of the repairs of a full cluster, beside the last release. It may leave a cluster that lacks a master.
func (b *bench) weigh(ctx context.Context, w io.Writer) (err error) {
	stop := weight.KeepResident(ctx, b.lab, b.result.masters)
	defer func() { err = errors.Join(err, stop()) }()
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	now, err := b.weighedBy(ctx, b.binary, "weight")
	if err != nil {
		return err
	}
	byHand, err := b.recoverByHand(ctx)
	if err != nil {
		return fmt.Errorf("by hand: %w", err)
	}
	say("by hand: no API for %s", seconds(byHand))
	then, err := b.weighedBy(ctx, released, "weight-released")
	if err != nil {
		return fmt.Errorf("%s: %w", releasedCommit, err)
	}
	return errors.Join(weightTable(w, then, now, byHand), now.replaceFailure)
}

func (b *bench) weighedBy(ctx context.Context, program, name string) (weighed, error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return weighed{}, err
	}
	defer func() { _ = log.Close() }()
	store, err := os.MkdirTemp(b.dir, "backups-")
	if err != nil {
		return weighed{}, err
	}
	defer func() { _ = os.RemoveAll(store) }()
	r := &heavyRun{bench: b, program: program, current: program == b.binary, log: log, store: store, line: slowline.New(slowline.Shape{})}
	defer r.line.Close()
	steps := []func(context.Context) error{r.install, r.timeEmptyReplace, r.fill, r.timeRestore, r.timeRestoreOnMaster, r.timeRecover, r.timeReplace}
	if !r.current {
		steps = []func(context.Context) error{r.install, r.fill, r.timeRestore, r.timeRecover, r.timeReplace}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return r.weighed, fmt.Errorf("%w; see %s", err, log.Name())
		}
	}
	return r.weighed, nil
}

// near runs a verb with the lab's inventory.
func (r *heavyRun) near(ctx context.Context, args ...string) (run, error) {
	return runProgram(ctx, r.program, r.log, append(args, r.inventory())...)
}

// across runs a verb across the line, and returns the outage that it ends.
func (r *heavyRun) across(ctx context.Context, shape slowline.Shape, args ...string) (weight.Outage, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return weight.Outage{}, err
	}
	home, far := filepath.Join(r.dir, "far-home"), filepath.Join(r.dir, "far.yaml")
	if err := r.lab.WriteInventory(far, lab.InventoryOptions{Failover: r.speed}); err != nil {
		return weight.Outage{}, err
	}
	r.line.Reshape(shape)
	if err := r.line.Reroute(far, home); err != nil {
		return weight.Outage{}, err
	}
	endpoint, err := r.endpoint(ctx)
	if err != nil {
		return weight.Outage{}, err
	}
	outage, err := weight.LongestOutage(ctx, endpoint, r.line, func() error {
		_, err := runProgram(ctx, "env", r.log, slices.Concat([]string{"HOME=" + home, "XDG_CACHE_HOME=" + cache, r.program}, args, []string{far})...)
		return err
	})
	if err == nil && outage.Lasted == 0 {
		err = fmt.Errorf("the API was never away during %s", args[0])
	}
	say("%s: no API for %s, and %d MB had crossed the line by then", args[0], seconds(outage.Lasted), outage.Crossed/1e6)
	return outage, err
}

func (r *heavyRun) install(ctx context.Context) error {
	if _, err := r.bare(ctx); err != nil {
		return err
	}
	if _, err := r.near(ctx, "apply"); err != nil {
		return err
	}
	return r.timeIdle(ctx, &r.empty)
}

func (r *heavyRun) fill(ctx context.Context) (err error) {
	if r.size, err = r.fillCluster(ctx); err != nil {
		return err
	}
	return r.timeIdle(ctx, &r.full)
}

// fillCluster returns the size of the database.
func (b *bench) fillCluster(ctx context.Context) (int64, error) {
	size, err := weight.Fill(ctx, b.lab, b.result.masters, fullDatabase*1e6)
	if err != nil {
		return 0, err
	}
	say("the database has %d MB", size/1e6)
	// The controllers need a minute to give each new namespace its objects.
	return size, lab.Await(ctx, "the last namespace's objects", 5*time.Minute, func(ctx context.Context) error {
		_, err := b.lab.Exec(ctx, b.result.masters[0], "kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "--namespace", weight.Namespace(weight.Namespaces-1),
			"wait", "--for=create", "serviceaccount/default", "configmap/kube-root-ca.crt")
		return err
	})
}

func (r *heavyRun) timeIdle(ctx context.Context, into *idleTimes) error {
	if _, err := settle(ctx); err != nil {
		return err
	}
	var statuses, applies []time.Duration
	for range looks {
		var status run
		// The controllers may still be busy with the new objects, and a status that fails is not timed.
		err := lab.Await(ctx, "status to pass", 3*time.Minute, func(ctx context.Context) (err error) {
			status, err = r.near(ctx, "status")
			return err
		})
		if err != nil {
			return err
		}
		apply, err := unchanged(r.near(ctx, "apply"))
		if err != nil {
			return err
		}
		statuses, applies = append(statuses, status.took), append(applies, apply)
	}
	slices.Sort(statuses)
	slices.Sort(applies)
	*into = idleTimes{status: statuses[looks/2], apply: applies[looks/2]}
	say("status takes %s, and an idle apply %s", seconds(into.status), seconds(into.apply))
	return nil
}
