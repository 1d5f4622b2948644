//go:build e2e

// Package e2e drives the program as its user does, on the lab's real hosts.
package e2e

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/fault"
)

var (
	theLab    *lab.Lab
	inject    *fault.Injector
	binary    string
	theMirror *mirror.Mirror
)

// The hosts of the lab's own inventory, and those that join later.
var (
	baseHosts = []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3", "w-1"}
	moreHosts = []string{"cp-4", "cp-5", "w-2"}
)

var (
	suite = flag.String("suite", quickSuite, "the suite to run; see suites_test.go")
	// long makes parts try more cases. Every suite but the quick one sets it.
	long = flag.Bool("long", false, "also the cases that are too slow for every change")
	// keepGoing saves an hour when a suite has several faults.
	keepGoing = flag.Bool("keep-going", false, "after a failed part, make a new cluster and run the remaining parts")
)

// clusterName is what the lab's inventory calls its cluster.
const clusterName = "lab"

func TestMain(m *testing.M) {
	if err := setUp(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
	restore := weighLikeAHost()
	code := m.Run()
	restore()
	os.Exit(code)
}

// setUp finds the program and starts the lab. HA_INSTALL_BIN overrides the program
// that `make program` made.
func setUp(ctx context.Context) error {
	var err error
	if theLab, err = lab.Open(); err != nil {
		return err
	}
	inject = fault.New(theLab)
	if theMirror, err = mirror.Open(theLab.MirrorDir()); err != nil {
		return err
	}
	if _, err := theMirror.Serve(lab.MirrorAddress); err != nil { // until the suite ends
		return err
	}
	go watchSteal()
	if binary = os.Getenv("HA_INSTALL_BIN"); binary == "" {
		binary = filepath.Join(theLab.Root, "bin", "ha-install")
	}
	if _, err := os.Stat(binary); err != nil {
		return fmt.Errorf("%w; `make program` makes it", err)
	}
	if _, err := os.Stat(theLab.Bundle(lab.DefaultVersion)); err != nil && !lab.FromUpstream() { // the demo writes none
		return fmt.Errorf("%w; `make lab-up` makes it", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if err := inject.Heal(ctx); err != nil { // faults left by a killed suite; Up reports anything else
		fmt.Fprintln(os.Stderr, "e2e:", err)
	}
	return theLab.Up(ctx, os.Stderr)
}

// TestCluster runs the parts of a suite in order, each on the cluster that the previous one left.
// Most parts also run alone (-run TestCluster/status) once "install" has run.
func TestCluster(t *testing.T) {
	parts, known := suites()[*suite]
	if !known {
		t.Fatalf("there is no suite %q; there are %q", *suite, slices.Sorted(maps.Keys(suites())))
	}
	*long = *long || *suite != quickSuite
	removeSpares(t)
	for i, part := range parts {
		began := time.Now()
		worstSteal.Store(0)
		passed := t.Run(part.name, part.run)
		if took := time.Since(began); took > time.Second { // else -run has left it out
			t.Logf("%-36s %s", part.name, took.Round(100*time.Millisecond))
		}
		if !passed {
			t.Logf("the hypervisor took up to %d%% of the CPU time", worstSteal.Load())
			explain(t)
		}
		if passed || part.name == "refusals" {
			continue
		}
		if !*keepGoing || i == len(parts)-1 {
			t.Fatalf("%s went wrong: what follows would stand on it", part.name)
		}
		startOver(t)
	}
}

// removeSpares takes away the extra hosts of an earlier suite. Their etcd and API servers would
// keep a core busy. A part that runs alone may need them.
func removeSpares(t *testing.T) {
	t.Helper()
	if strings.Contains(flag.Lookup("test.run").Value.String(), "/") || theLab.OnlyContainers() != nil {
		return
	}
	if err := theLab.Remove(t.Context(), moreHosts...); err != nil {
		t.Fatal(err)
	}
}

// startOver replaces whatever a failed part has left with a new cluster.
func startOver(t *testing.T) {
	t.Helper()
	if err := inject.Heal(t.Context()); err != nil {
		t.Log(err)
	}
	undisturbed.state = nil
	needUndisturbed(t)
}

// lastSteps shows the end of the newest steps' output.
const lastSteps = `cd /var/lib/ha-install/steps 2>/dev/null || exit 0
for step in $(ls -t | head -n 2); do echo "== $step"; tail -n 8 "$step/output"; done`

// explain logs the status and the hosts' logs after a failed part.
func explain(t *testing.T) {
	t.Helper()
	t.Logf("status now:\n%s", ha(t, "status", writeInventory(t, nil, nil)).tail())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, host := range masters {
		out, err := theLab.Exec(ctx, host, "sh", "-c", lastSteps)
		t.Logf("%s, its last steps: %v\n%s", host, err, out)
	}
}

// document is an inventory as a test edits it.
type document map[string]any

func (d document) spec() map[string]any { return d["spec"].(map[string]any) }

func (d document) ssh() map[string]any { return d.spec()["ssh"].(map[string]any) }

func (d document) network() map[string]any { return d.spec()["network"].(map[string]any) }

// writeInventory writes the lab's inventory of the named hosts, edited, and
// returns its path.
func writeInventory(t *testing.T, hosts []string, edit func(document)) string {
	t.Helper()
	return writeInventoryOf(t, lab.DefaultVersion, hosts, edit)
}

// writeInventoryOf does so for a release of Kubernetes.
func writeInventoryOf(t *testing.T, version string, hosts []string, edit func(document)) string {
	t.Helper()
	return writeInventoryWith(t, lab.InventoryOptions{Hosts: hosts, Version: version}, edit)
}

func writeInventoryWith(t *testing.T, o lab.InventoryOptions, edit func(document)) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "inventory.yaml")
	if err := theLab.WriteInventory(path, o); err != nil {
		t.Fatal(err)
	}
	if slices.Contains(suitesThatBreakWhatTimersRepair, *suite) {
		turnRenewalOff(t, path)
	}
	if edit == nil {
		return reroute(t, path)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var d document
	if err := yaml.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}
	edit(d)
	if data, err = yaml.Marshal(d); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o644); err != nil {
		t.Fatal(err)
	}
	return reroute(t, path)
}
