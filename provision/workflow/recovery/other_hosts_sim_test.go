package recovery_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The survivor once belonged to another cluster, which was restored.
func TestRecoverIgnoresNoteOfAnotherCluster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		note, err := json.Marshal(state.RestoreNote{
			Token: "other-0011223344556677", Verb: "restore", Manifest: backup.Manifest{Cluster: "other"}, Cluster: "cp-3=https://198.51.100.23:2380",
			Before: 7, After: 8, Done: true, Began: time.Now().Add(-1000 * time.Hour),
		})
		if err != nil {
			t.Fatal(err)
		}
		w.Host("cp-1").Put(state.RestoreRecord.Path, 0o600, string(note))
		scenario.LoseMasters(w, "cp-2", "cp-3")
		var said []string
		_, err = scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, func(e phase.Event) { said = append(said, e.Message) })
		if text := strings.Join(said, "\n"); err != nil || !strings.Contains(text, "way      survivor") {
			t.Errorf("%v\n%s", err, text)
		}
	})
}

// The master is reachable but incomplete. Its balancer would send clients to the old
// masters.
func TestRecoverStopsTheBalancerOfAFencedMaster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.BalancedOnMasters(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		scenario.LoseMasters(w, "cp-3")
		delete(w.Host("cp-2").Files, "/etc/kubernetes/scheduler.conf")
		w.Host("cp-2").EtcdDown = true
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), recovery.Options{Lost: []string{"cp-3"}}, nil, nil); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"cp-1", "cp-2"} {
			h := w.Host(name)
			if config := string(h.Files["/etc/haproxy/haproxy.cfg"].Content); h.Units["haproxy.service"].Active && strings.Contains(config, "server cp-3") {
				t.Errorf("%s still sends clients to cp-3, which is left out", name)
			}
		}
	})
}

// Returning balancers have the old backends. The remaining ones outrank them, even without
// a healthy backend. Priorities are equal again once all masters have rejoined.
func TestBalancersThatComeBackDoNotGetTheVIP(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.BalancedOnMasters(clusters.Prod()), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		priority := func(name string) (n int) {
			_, after, _ := strings.Cut(string(w.Host(name).Files[templates.KeepalivedPath].Content), "\n    priority ")
			if _, err := fmt.Sscan(after, &n); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			return n
		}
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		const withoutBackend = -50
		if left, back := priority("cp-1"), priority("cp-2"); left+withoutBackend <= back {
			t.Errorf("cp-1 has priority %d, cp-2 would come back with %d", left, back)
		}
		powerOn(w, "cp-2", "cp-3")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if one, two, three := priority("cp-1"), priority("cp-2"), priority("cp-3"); one != two || two != three {
			t.Errorf("priorities %d, %d, %d", one, two, three)
		}
		if bad := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
	})
}
