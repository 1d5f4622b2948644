package apply_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestPrepareBareHostsAndAgain(t *testing.T) {
	ctx, c, dirs := context.Background(), clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		tally, err := scenario.Prepare(ctx, w, c, dirs[0], nil)
		if err != nil {
			t.Fatal(err)
		}
		if tally.Changed == 0 {
			t.Error("nothing was changed on bare hosts")
		}
		before := w.Snapshot(nil)
		if strings.Contains(before, "old configuration") || strings.Contains(before, "read: false") {
			t.Errorf("something does not run what is on disk:\n%s", before)
		}
		tally, err = scenario.Prepare(ctx, w, c, dirs[1], nil)
		if err != nil || tally.Changed != 0 {
			t.Errorf("the second run changed %d phases, error %v", tally.Changed, err)
		}
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Errorf("the second run changed hosts (-before +after):\n%s", diff)
		}
		for _, call := range w.Trace() {
			if call.Writes && !strings.Contains(call.Name, "fsync") && scenario.NotTheLock(call) {
				t.Errorf("the second run wrote: %+v", call)
			}
		}
	})
}

func TestPrepareRefuses(t *testing.T) {
	rows := []struct {
		name   string
		change func(w *sim.World)
		want   string
	}{
		{"etcd data on a master, and no CA set anywhere", func(w *sim.World) {
			w.Host("cp-2").Put(layout.MarkerFile, 0o644, `{"cluster":"prod"}`)
			w.Host("cp-2").Put(layout.EtcdMemberDir+"/snap/db", 0o600, "data")
		}, "no master has the cluster's CA set"},
		{"a host that belongs to another cluster", func(w *sim.World) {
			w.Host("w-1").Put(layout.MarkerFile, 0o644, `{"cluster":"other"}`)
		}, "belongs to the cluster other"},
		{"cluster files without an ownership marker", func(w *sim.World) {
			w.Host("cp-3").Put(kubehost.AdminConf, 0o600, "kubeconfig")
		}, "/etc/kubernetes/admin.conf"},
		{"etcd data without an ownership marker", func(w *sim.World) {
			w.Host("cp-1").Put(layout.EtcdMemberDir+"/snap/db", 0o600, "data")
		}, layout.EtcdMemberDir},
		{"a host that no other reaches", func(w *sim.World) { w.Host("cp-3").Down = true }, "no answer from cp-3"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			c, dirs := clusters.Prod(), scenario.BaseDirs(t)
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				row.change(w)
				before := w.Snapshot(nil)
				_, err := scenario.Prepare(context.Background(), w, c, dirs[0], nil)
				if err == nil {
					t.Fatal("nothing was refused")
				}
				var refusal *preflight.Failure
				text := err.Error()
				if errors.As(err, &refusal) {
					if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
						t.Errorf("preflight refused, and yet hosts were changed:\n%s", diff)
					}
				}
				if !strings.Contains(text, row.want) {
					t.Errorf("the error is\n%s\nwanted %q in it", text, row.want)
				}
				if lost := w.Lost(); len(lost) > 0 {
					t.Errorf("lost: %q", lost)
				}
			})
		})
	}
}

func TestPackagesWaitForAnotherDpkg(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("lb-1").DpkgLocked = 30
		waited := false
		_, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, func(e phase.Event) {
			waited = waited || e.Kind == phase.Waiting && e.Host == "lb-1" && strings.Contains(e.Message, "dpkg")
		})
		if err != nil || !waited || w.Host("lb-1").Packages["haproxy"] != "installed" {
			t.Errorf("%v; it waited: %t", err, waited)
		}
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("lb-1").DpkgLocked = 1 << 20
		if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); err == nil || !strings.Contains(err.Error(), "locked by another process") {
			t.Errorf("%v, want dpkg's own words", err)
		}
	})
}
