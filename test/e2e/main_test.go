//go:build e2e

// Package e2e drives the program as its user does, on the lab's real hosts.
package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/fault"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/mirror"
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

// long adds the parts that are too slow for every change. `make e2e-long` sets it.
var long = flag.Bool("long", false, "also the parts that make e2e-long adds")

// clusterName is what the lab's inventory calls its cluster.
const clusterName = "lab"

func TestMain(m *testing.M) {
	if err := setUp(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// setUp finds the program and starts the lab. HA_INSTALL_BIN overrides the program
// that `make build` made.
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
	go steal.watch()
	if binary = os.Getenv("HA_INSTALL_BIN"); binary == "" {
		binary = filepath.Join(theLab.Root, "bin", "ha-install")
	}
	if _, err := os.Stat(binary); err != nil {
		return fmt.Errorf("%w; `make build` makes it", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if err := inject.Heal(ctx); err != nil { // faults left by a killed suite; Up reports anything else
		fmt.Fprintln(os.Stderr, "e2e:", err)
	}
	return theLab.Up(ctx, os.Stderr)
}

// TestCluster runs its parts in order, each on the cluster that the previous one left.
// Most parts also run alone (-run TestCluster/status) once "install" has run.
func TestCluster(t *testing.T) {
	type part struct {
		name string
		run  func(*testing.T)
		long bool
	}
	parts := []part{
		{"refusals", refusals, false},
		{"a broken mirror", brokenMirror, false},
		{"bare hosts are as simulated", bareHosts, false},
		{"plan of bare hosts", planBare, false},
		{"install", install, false},
		{"second apply", secondApply, false},
		{"a bundle from an empty cache", createdBundle, false},
		{"a cluster is as simulated", madeCluster, false},
		{"lock and history", lockAndHistory, false},
		{"plan of a finished cluster", planFinished, false},
		{"asked on a terminal", askedOnTerminal, false},
		{"status", statusWithFaults, false},
		{"pods that are cut off", podsCutOff, false},
		{"network policies", networkPolicies, false},
		{"network policies turned off and on", policiesOffAndOn, true},
		{"what breaks pods is named", brokenPods, true},
		{"DNS as kubeadm leaves it", kubeadmsDNS, true},
		{"fault 1: power off a master", powerOffMasters, false},
		{"fault 6: power off the balancer with the VIP", powerOffBalancer, false},
		{"fault 34: all masters lose their power at once", powerOffAllMasters, false},
		// No write may take a second here. Until all members restart, killed ones keep etcd busy.
		{"backup", backups, false},
		{"one namespace", oneNamespace, false},
		{"addons", chartAddon, true},
		{"reboot", rebootAll, true},
		{"backups by schedule", backupsBySchedule, true},
		{"both balancers start anew", restartBalancers, true},
		{"NetworkManager restarts", restartNetworkManager, true},
		{"a configuration that HAProxy refuses", badConfiguration, true},
		{"a stranger announces the VIP", strangersAdverts, true},
		{"planned restarts are not noticed", plannedRestarts, true},
		{"certificates", expiring, true},
		{"rotate the CAs", rotateCAs, true},
		{"changed settings", settings, true},
		{"JWT login", jwtLogin, true},
		{"kubeconfig of a user", kubeconfigOfAUser, false},
		{"audit", audited, false},
		{"etcd members", etcdMembers, false},
		{"fault 10: two data directories are emptied", emptied, false},
		{"etcd NOSPACE", etcdNoSpace, true},
		{"drill", drills, true},
		{"fast failover", fastFailover, true},
		{"drill with the power taken", drillWithPower, true},
		{"drill killed", drillsKilled, true},
		{"restore", restores, true},
		{"recover", recovers, true},
		{"conflicts", conflicts, false},
		{"other people's files", otherPeoplesFiles, false},
		{"replace", replaced, true},
		{"another distribution", otherDistribution, true},
		{"grow through faults", grow, true},
		{"two of five masters lost", twoOfFiveLost, true},
		{"reset", reset, false},
		{"reset hosts are as simulated", resetHosts, false},
		{"trial", trial, true},
		{"fault 3: installer killed along the way", fault3, true},
		{"upgrade", upgradeUnnoticed, true},
		{"upgrade and back", upgradeAndBack, true},
		{"every minor in turn", everyMinor, true},
		{"upgrade through faults", upgradeThroughFaults, true},
		{"upgrade beside a slow disk", upgradeBesideASlowDisk, true},
		{"upgrade killed everywhere", upgradeKilled, true},
		{"upgrade by a patch", upgradeByAPatch, true},
		{"every source of software", everySource, true},
		{"packages from the hosts' repositories", ownRepositories, true},
		{"used hosts", usedHosts, true},
		{"two families of distributions", twoFamilies, true},
		{"adopt by the guide", adoptByTheGuide, true},
		{"adopt in KubeOne's way", adoptInKubeOnesWay, true},
		{"variants", variants, true},
		{"balancer on the masters", balancerOnMasters, true},
		{"restore onto other hosts", restoredElsewhere, true},
		{"external balancer", externalBalancer, true},
		{"stopped and planned", stoppedAndPlanned, true},
		{"fault 3: installer killed once", killedOnce, true},
		{"conformance", conformance, true},
	}
	parts = slices.DeleteFunc(parts, func(p part) bool { return p.long && !*long })
	for _, part := range parts {
		began := time.Now()
		steal.worst.Store(0)
		passed := t.Run(part.name, part.run)
		if took := time.Since(began); took > time.Second { // else -run has left it out
			t.Logf("%-36s %s", part.name, took.Round(100*time.Millisecond))
		}
		if !passed {
			t.Logf("the hypervisor took up to %d%% of the CPU time", steal.worst.Load())
			explain(t)
		}
		if !passed && part.name != "refusals" {
			t.Fatalf("%s went wrong: what follows would stand on it", part.name)
		}
	}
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
	path := filepath.Join(t.TempDir(), "inventory.yaml")
	if err := theLab.WriteInventory(path, lab.InventoryOptions{Hosts: hosts, Version: version}); err != nil {
		t.Fatal(err)
	}
	if edit == nil {
		return path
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
	return path
}
