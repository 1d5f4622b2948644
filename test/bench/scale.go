package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/fleet"
)

// scaleRows are the commands that run at each size, in this order.
var scaleRows = []struct{ title, verb string }{
	{"`preflight`", "preflight"}, {"`apply`, joining workers", "apply"}, {"`status`", "status"}, {"`apply`, no changes", "apply"},
}

// size is one cluster size, with a run for each of scaleRows.
type size struct {
	hosts    int
	runs     []run
	released run // the last of them, by the last release
}

// scale grows the lab's cluster to each number of hosts, with light workers.
func (b *bench) scale(ctx context.Context, sizes []int) error {
	if err := b.anyCluster(ctx); err != nil {
		return err
	}
	bundle := filepath.Join(b.dir, "fleet.tar")
	if err := fleet.WriteBundle(ctx, bundle, b.lab.Bundle(lab.DefaultVersion)); err != nil {
		return err
	}
	for _, n := range sizes {
		own, _ := b.lab.Select()
		// The last one joins while another is off.
		if err := b.withLight(ctx, n-len(own)+1, func(light []lab.LightHost) error { return b.atSize(ctx, n, light, bundle) }); err != nil {
			return fmt.Errorf("%d hosts: %w", n, err)
		}
	}
	return nil
}

// withLight calls use while n bare light workers run, and removes them afterwards.
func (b *bench) withLight(ctx context.Context, n int, use func([]lab.LightHost) error) (err error) {
	defer func() { err = errors.Join(err, b.dropLight(context.WithoutCancel(ctx))) }()
	say("booting %d light workers", n)
	light, err := b.lab.StartLight(ctx, n)
	if err != nil {
		return err
	}
	admin, err := b.endpoint(ctx)
	if err != nil {
		return err
	}
	playing, stop := context.WithCancel(ctx)
	defer stop()
	kubelets, err := fleet.Start(playing, admin, lab.DefaultVersion, light)
	if err != nil {
		return err
	}
	defer func() { stop(); kubelets.Wait() }()
	return use(light)
}

func (b *bench) atSize(ctx context.Context, n int, light []lab.LightHost, bundle string) error {
	s := size{hosts: n}
	for i, row := range scaleRows {
		r, err := b.onFleet(ctx, b.binary, fmt.Sprintf("scale-%d-%d", n, i+1), row.verb, light[:len(light)-1], bundle)
		if err != nil {
			return err
		}
		say("%d hosts: %s: %s", n, row.title, r.cost())
		s.runs = append(s.runs, r)
	}
	var err error
	s.released, err = b.idleByTheRelease(ctx, n, light[:len(light)-1], bundle)
	b.result.sizes = append(b.result.sizes, s)
	if err != nil {
		return err
	}
	return b.pastADeadWorker(ctx, light, bundle)
}

// idleByTheRelease measures the last release's apply with nothing to do. Each release has its own
// files, so its first run may change some.
func (b *bench) idleByTheRelease(ctx context.Context, n int, light []lab.LightHost, bundle string) (r run, _ error) {
	released, err := b.released(ctx)
	if err != nil {
		return r, err
	}
	for range 2 {
		if r, err = b.onFleet(ctx, released, fmt.Sprintf("scale-%d-released", n), "apply", light, bundle); err != nil {
			return run{}, fmt.Errorf("%s: %w", releasedCommit, err)
		}
		if _, err = unchanged(r, nil); err == nil {
			say("%d hosts: %s, no changes: %s", n, releasedCommit, r.cost())
			return r, nil
		}
	}
	return run{}, fmt.Errorf("%s: %w", releasedCommit, err)
}

// onFleet runs a verb on the lab's hosts and the light ones, once the machine is idle.
func (b *bench) onFleet(ctx context.Context, binary, name, verb string, light []lab.LightHost, bundle string) (run, error) {
	inventory := filepath.Join(b.dir, "fleet.yaml")
	// The last release gives a dial 2 s, however many hosts share the processors.
	if err := b.lab.WriteInventory(inventory, lab.InventoryOptions{Light: light, Bundle: bundle, SlowDials: binary != b.binary}); err != nil {
		return run{}, err
	}
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return run{}, err
	}
	defer log.Close()
	if err := b.awaitQuiet(ctx); err != nil {
		return run{}, err
	}
	return runProgram(ctx, binary, log, verb, inventory)
}

// awaitQuiet waits until the test pods of the last run are gone, and the nodes have got over that.
func (b *bench) awaitQuiet(ctx context.Context) error {
	_, err := b.lab.Exec(ctx, b.result.masters[0], "timeout", "300", "sh", "-c",
		"while kubectl --kubeconfig /etc/kubernetes/admin.conf get namespaces | grep -q Terminating; do sleep 2; done")
	if err == nil {
		_, err = settle(ctx)
	}
	return err
}

// pastADeadWorker checks that apply names a worker that is off, and still joins another.
func (b *bench) pastADeadWorker(ctx context.Context, light []lab.LightHost, bundle string) error {
	if len(light) < 10 { // there, one worker is too large a share
		return nil
	}
	dead, added := light[0].Name, light[len(light)-1].Name
	if err := b.lab.StopLight(ctx, dead); err != nil {
		return err
	}
	r, err := b.onFleet(ctx, b.binary, "scale-dead", "apply", light, bundle)
	exit, _ := errors.AsType[*exec.ExitError](err)
	joined := slices.ContainsFunc(r.events, func(e phase.Event) bool { return e.Kind == phase.Finished && e.Phase == "join" && e.Host == added })
	if exit == nil || exit.ExitCode() != exitcode.Unreachable || !strings.Contains(err.Error(), dead) || !joined {
		return fmt.Errorf("apply should name %s, and join %s (joined: %t): %v", dead, added, joined, err)
	}
	say("apply named %s, which is off, and joined %s: %s", dead, added, seconds(r.took))
	return nil
}

// dropLight removes the light workers, with their Nodes and pods.
func (b *bench) dropLight(ctx context.Context) error {
	admin, err := b.endpoint(ctx)
	if err = errors.Join(err, b.lab.StopLight(ctx)); err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(admin)
	if err != nil {
		return err
	}
	own := append(named(b.lab, "worker"), b.result.masters...)
	others := func(field string) metav1.ListOptions {
		return metav1.ListOptions{FieldSelector: field + "!=" + strings.Join(own, ","+field+"!=")}
	}
	now := *metav1.NewDeleteOptions(0)
	// An API server ends a request after a minute, which may be too short for hundreds of pods.
	return lab.Await(ctx, "the light workers' objects to go", 5*time.Minute, func(ctx context.Context) error {
		return errors.Join(client.CoreV1().Nodes().DeleteCollection(ctx, now, others("metadata.name")),
			client.CoreV1().Pods(metav1.NamespaceSystem).DeleteCollection(ctx, now, others("spec.nodeName")))
	})
}

// scaling writes the table of cluster sizes.
func (r result) scaling(w io.Writer) {
	fmt.Fprint(w, "\n| Light workers with stand-in kubelets: time, own CPU time, memory |")
	for _, s := range r.sizes {
		fmt.Fprintf(w, " %d hosts |", s.hosts)
	}
	fmt.Fprintf(w, " ratio | machine busy |\n|---|%s\n", strings.Repeat("---:|", len(r.sizes)+2))
	for i, row := range scaleRows {
		fmt.Fprintf(w, "| %s |", row.title)
		for _, s := range r.sizes {
			fmt.Fprintf(w, " %s |", s.runs[i].cost())
		}
		first, last := r.sizes[0].runs[i], r.sizes[len(r.sizes)-1].runs[i]
		fmt.Fprintf(w, " %.1f | %.0f %% |\n", last.took.Seconds()/first.took.Seconds(), 100*last.busy)
	}
	if !slices.ContainsFunc(r.sizes, func(s size) bool { return s.released.took > 0 }) {
		return
	}
	var then, ratios string
	for _, s := range r.sizes {
		if s.released.took == 0 {
			then, ratios = then+" failed |", ratios+" |"
			continue
		}
		then += " " + s.released.cost() + " |"
		ratios += fmt.Sprintf(" %.2f |", s.runs[len(s.runs)-1].took.Seconds()/s.released.took.Seconds())
	}
	_, _ = fmt.Fprintf(w, "| the same by %s |%s | |\n| now, as a ratio to that |%s | |\n", releasedCommit, then, ratios)
}

func (r run) cost() string {
	return fmt.Sprintf("%s, %s, %d MiB", seconds(r.took), seconds(r.cpu), r.memory>>20)
}
