//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
)

// bundled returns an inventory that installs from the lab's bundle, and the bytes of that software.
func bundled(t *testing.T, version string) (inventory string, bytes int64) {
	file := theLab.Bundle(version)
	b, err := bundle.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = b.Close() }()
	for _, item := range b.Manifest().Items {
		if item.Kind != bundle.KindSBOM && item.Purpose != bundle.PurposeEtcdStep {
			bytes += item.Size
		}
	}
	return writeInventoryOf(t, version, nil, fromBundle(file)), bytes
}

// wantNothingShared fails if a host still serves software, or keeps archives, after a few seconds.
func wantNothingShared(t *testing.T) {
	t.Helper()
	script := fmt.Sprintf(`left() { ss -Hltn 'sport = :%d'; ls -d /var/lib/ha-install/shared /etc/tmpfiles.d/ha-install-share.conf 2>/dev/null; }
		for _ in $(seq 50); do [ -n "$(left)" ] || break; sleep 0.1; done; left; true`, firewall.SoftwarePort)
	for name, left := range onEach(t, baseHosts, script) {
		if strings.TrimSpace(left) != "" {
			t.Errorf("%s still has: %s", name, left)
		}
	}
}

// wantOneCopy calls run with an inventory across theLine, and counts the bytes that go to the hosts.
// program is the size of ha-install itself, if the masters get it.
func wantOneCopy(t *testing.T, version string, program int64, run func(inventory string)) {
	t.Helper()
	setOperatorHome("") // the inventory is rerouted once, below
	path, software := bundled(t, version)
	software += program
	fromAfar(t, slowline.Shape{})
	before, _ := theLine.Bytes()
	began := time.Now()
	run(reroute(t, path))
	after, _ := theLine.Bytes()
	copies := float64(after-before) / float64(software)
	t.Logf("%.3f copies of %d MB in %s", copies, software/1e6, time.Since(began).Round(time.Second))
	if copies < 0.5 || copies > 1.1 { // an upgrade sends only what is new
		t.Errorf("%.2f copies of the software crossed the line, want about one", copies)
	}
	wantNothingShared(t)
}

// softwareCrossesOnce installs the previous minor on bare hosts, and upgrades it until every host
// has the new software. It leaves that cluster, with the upgrade unfinished.
func softwareCrossesOnce(t *testing.T) {
	recreate(t, baseHosts...)
	program, err := os.Stat(binary)
	if err != nil {
		t.Fatal(err)
	}
	wantOneCopy(t, lab.OlderVersion, program.Size(), func(inventory string) { ha(t, "apply", inventory).want(t, 0) })
	wantOneCopy(t, lab.DefaultVersion, 0, func(inventory string) {
		prepared := false
		r := haWatched(t, func(line string) bool {
			if strings.Contains(line, "fetched ") || strings.Contains(line, "own copy") {
				t.Log(line)
			}
			prepared = strings.Contains(line, `"phase":"secrets"`) && strings.Contains(line, `"kind":"started"`)
			return prepared
		}, "upgrade", "--yes", "--output", "json", inventory)
		if !prepared {
			t.Errorf("the upgrade ended early: %s", r.tail())
		}
	})
}

// hostsCannotPassSoftware drops the hosts' transfers: apply must say so once, and send all itself.
// Then it lets them pass, and kills apply while hosts serve each other. It leaves no cluster.
func hostsCannotPassSoftware(t *testing.T) {
	recreate(t, baseHosts...)
	path, _ := bundled(t, lab.DefaultVersion)
	rule := fmt.Sprintf("ipproto 6 sport %d blackhole", firewall.SoftwarePort)
	onEach(t, baseHosts, "ip rule add "+rule)
	lift := func() { onEach(t, baseHosts, "ip rule delete "+rule+" 2>/dev/null; true") }
	t.Cleanup(lift)
	notices := 0
	haWatched(t, func(line string) bool {
		if strings.Contains(line, "cannot reach") {
			notices++
			t.Log(line)
		}
		return strings.Contains(line, `"phase":"configure"`) && strings.Contains(line, `"kind":"finished"`)
	}, "apply", "--output", "json", path)
	if notices != 1 {
		t.Errorf("%d notices that hosts cannot reach each other, want 1", notices)
	}
	onEach(t, []string{"cp-1", "cp-2", "cp-3"}, "kubeadm version")
	wantNothingShared(t)

	lift()
	passed := false
	haWatched(t, func(line string) bool {
		passed = passed || strings.Contains(line, `"phase":"images"`) && strings.Contains(line, "fetched ")
		return passed
	}, "apply", "--output", "json", path)
	if !passed {
		t.Error("no host fetched images from another")
	}
	wantNothingShared(t)
}
