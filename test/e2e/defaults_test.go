//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/lab"
)

const emulatedMaster = "vm-4"

// Two idle emulated nodes need most of two cores. When a pod starts, the controller manager then loses
// its lease, and its restart costs it the next one. So the nodes' services get the thrifty settings of
// the lab's containers, and yield to the control plane. The pods' own settings stay as they are shipped.
const (
	thriftyServices = `mkdir -p /etc/systemd/system.conf.d &&
printf '[Manager]\nTimerSlackNSec=2ms\nDefaultEnvironment=GOMAXPROCS=1 GOGC=200\n' >/etc/systemd/system.conf.d/lab.conf &&
systemctl daemon-reexec`
	podsFirst = "systemctl set-property system.slice CPUWeight=40"
)

// shippedDefaults installs the README's inventory on a master and a worker with their own kernels.
// Only the hosts, the login and the mirror are the lab's.
func shippedDefaults(t *testing.T) {
	nodes := []string{emulatedMaster, plainMachine}
	for _, machine := range nodes {
		needMachine(t, machine)
		shell(t, machine, swapOff)
		shell(t, machine, thriftyServices)
	}
	shell(t, emulatedMaster, podsFirst)
	path := writeInventory(t, append([]string{"lb-1"}, nodes...), func(d document) {
		shipped := readmesInventory(t)
		for _, field := range []string{"hosts", "ssh", "software"} {
			shipped.spec()[field] = d.spec()[field]
		}
		d["metadata"], d["spec"] = shipped["metadata"], shipped["spec"]
	})
	installWith(t, path)
	const want = "cgroup2fs\nactive\nKubernetes "
	for host, got := range onEach(t, nodes, "stat -f -c %T /sys/fs/cgroup; systemctl is-active kubepods.slice; kubelet --version") {
		if got != want+lab.DefaultVersion {
			t.Errorf("%s: cgroups, the systemd driver's slice and the kubelet are %q", host, got)
		}
	}
	awaitEmulatedFaultless(t, path)
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("a second apply changed %d steps", n)
	}
}

// awaitEmulatedFaultless is awaitFaultless for a cluster with emulated nodes and one master.
func awaitEmulatedFaultless(t *testing.T, path string) {
	for tries := 1; ; tries++ {
		time.Sleep(emulatedStatusPause)
		s, r := askStatus(t, path, "--timeout", emulatedStatusTimeout.String())
		err := s.faultlessAt("DEGRADED")
		t.Logf("status %d took %s; faults: %v", tries, r.took.Round(time.Second), err)
		if err == nil {
			return
		}
		if tries == 5 {
			t.Fatalf("not healthy\n%s", r.tail())
		}
	}
}

func readmesInventory(t *testing.T) (d document) {
	text, err := os.ReadFile(filepath.Join(theLab.Root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(text), "```yaml\n")
	block, _, _ = strings.Cut(block, "```")
	if err := yaml.Unmarshal([]byte(block), &d); err != nil {
		t.Fatal(err)
	}
	return d
}
