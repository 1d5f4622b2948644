package apply_test

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestApplyInstallsThreeMastersAndIsIdempotent(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		var tables strings.Builder
		show := func(e phase.Event) {
			if e.Kind == phase.Notice {
				tables.WriteString(e.Message)
			}
		}
		if _, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, show); err != nil {
			t.Fatal(err)
		}
		want := []string{"cp-1 voter", "cp-2 voter", "cp-3 voter"}
		if diff := cmp.Diff(want, w.Votes()); diff != "" {
			t.Errorf("members (-want +got):\n%s", diff)
		}
		for _, table := range []string{"voters 1", "voters 2  quorum 2  healthy 2  can lose 0", "voters 3  quorum 2  healthy 3  can lose 1"} {
			if !strings.Contains(tables.String(), table) {
				t.Errorf("no table shows %q", table)
			}
		}
		before := w.Snapshot(nil)
		tally, err := scenario.ApplyAll(context.Background(), w, scenario.WithoutCA(c), dirs[1], nil, nil)
		if err != nil || tally.Changed != 0 {
			t.Errorf("a second apply changed %d phases, %v", tally.Changed, err)
		}
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Errorf("a second apply changed hosts (-before +after):\n%s", diff)
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}
