//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/templates"
)

// defragmentingByTimer leaves fragmented databases to the masters, under clients. It starts their services
// together, where their timers would take five minutes for each round.
func defragmentingByTimer(t *testing.T) {
	plain := writeInventory(t, nil, nil)
	withWindow := writeInventory(t, nil, func(d document) { d.spec()["etcd"] = map[string]any{"defragmentWindow": "00:00-24:00"} })
	awaitFaultless(t, plain, 3*time.Minute)
	defragmentByTimer(t, plain, withWindow)
	ha(t, "apply", "--yes", plain).want(t, 0)
}

// defragmentByTimer takes two inventories that differ in a window that is always open. It leaves the timers installed.
func defragmentByTimer(t *testing.T, plain, withWindow string) {
	kubeconfig := kubeconfigOf(t, plain)
	filled := newFiller(t, kubeconfig)
	largest := int64(0)
	for _, m := range membersOf(t, plain).Members {
		largest = max(largest, m.DBSize)
	}
	bloat(t, plain, filled, 150+int(largest/mega/3)) // more than 100 MiB, and than a fifth
	filled.remove(t)
	before := membersOf(t, plain)
	ps := startProbes(t, kubeconfig, asTheyAre, fewWrites)
	ha(t, "apply", "--yes", withWindow).want(t, 0)
	t.Cleanup(func() {
		if t.Failed() {
			said, _ := askHosts(masters, "journalctl --unit "+templates.RenewalService+" --quiet --no-pager --lines 25; cat "+templates.RenewalStatePath)
			t.Log(said)
		}
	})
	for range masters {
		onEach(t, masters, "systemctl start --no-block "+templates.RenewalService)
		for _, host := range masters {
			awaitWithin(t, "the turn of "+host, 10*time.Minute, host, `[ -z "$(systemctl list-jobs --no-legend `+templates.RenewalService+`)" ]`)
		}
	}
	ps.unnoticed(t, "the defragmentation of three masters by their timers")
	for host, state := range onEach(t, masters, "cat "+templates.RenewalStatePath) {
		if !strings.Contains(state, `"outcome":"defragmented the database`) || strings.Contains(state, `"error"`) {
			t.Errorf("%s has recorded %s", host, state)
		}
	}
	after := membersOf(t, plain)
	t.Logf("before: %s; afterwards: %s", before.sizes(), after.sizes())
	for i, m := range after.Members {
		if m.DBSize > before.Members[i].DBSize-100*mega {
			t.Errorf("the database of %s has not shrunk", m.Host)
		}
	}
	awaitFaultless(t, withWindow, 3*time.Minute)
}
