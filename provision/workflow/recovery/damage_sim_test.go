package recovery_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Two members have their data directories, but can never start with them.
func TestDamagedMembersAreNotBroughtBack(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, dirs[0])
		w.MayLoseQuorum = true
		damaged := []*sim.Host{w.Host("cp-2"), w.Host("cp-3")}
		for _, h := range damaged {
			h.EtcdDown = true
		}
		plan := func() (recovery.Way, string) {
			ctx := w.Begin(t.Context(), nil)
			s := session.Connect(ctx, scenario.WithoutCA(c), dirs[0], w.Dial)
			defer s.Close()
			var said string
			p, way, err := recovery.Plan(ctx, s, recovery.Options{Backup: scenario.BackupsIn(w)}, func(text string) { said += text })
			if err != nil {
				t.Fatal(err, p)
			}
			return way, said
		}
		if way, _ := plan(); way != recovery.WayBringBack {
			t.Errorf("without a log the way is %s", way)
		}

		// They first crash when recover starts them.
		crash := time.AfterFunc(time.Minute, func() {
			for _, h := range damaged {
				h.Says("etcd", "panic: invalid database")
			}
		})
		defer crash.Stop()
		began := time.Now()
		_, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil)
		if err == nil || !strings.Contains(err.Error(), "cp-3: etcd keeps crashing") || time.Since(began) > 90*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}

		if way, said := plan(); way != recovery.WaySurvivor || !strings.Contains(said, `its data is damaged, so its etcd cannot start: "panic: invalid database"`) {
			t.Errorf("the way is %s:\n%s", way, said)
		}
	})
}
