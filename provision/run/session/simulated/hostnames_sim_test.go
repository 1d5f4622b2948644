package simulated

import (
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Leases carry the hostname, which the inventory need not know. apply still succeeds, and
// status and drill name the right master. An unknown hostname matches no master.
func TestHostnameMayDifferFromInventoryName(t *testing.T) {
	t.Parallel()
	for name, hostname := range map[string]string{"unrelated name": "node-17", "a domain": "cp-1.example.com", "capitals": "CP-1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, dirs := clusters.Prod(), scenario.BaseDirs(t)
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				w.Slow = true
				w.Host("cp-1").Hostname = hostname
				scenario.MustApply(t, w, c, dirs[0])
				ctx := w.Begin(t.Context(), nil)
				s := session.Connect(ctx, c, dirs[0], w.Dial)
				defer s.Close()
				st := status.Collect(ctx, s)
				for _, l := range st.Leaders {
					if l.Node != "cp-1" {
						t.Errorf("%s is led by %s, want cp-1", l.Component, l.Node)
					}
				}
				if len(st.Leaders) != 2 || len(st.Problems) > 0 {
					t.Errorf("%d leaders, problems %q", len(st.Leaders), st.Problems)
				}
				if hostname, known := s.MasterByHostname(ctx, "cp-17"); known || hostname != "cp-17" {
					t.Errorf("cp-17 resolved to %s", hostname)
				}
				r, err := scenario.DrillAll(t.Context(), w, c, dirs[0], &phase.Runner{}, "scheduler")
				if err != nil || len(r.Scenarios) != 1 || r.Scenarios[0].Host != "cp-1" {
					t.Errorf("%+v, %v", r.Scenarios, err)
				}
			})
		})
	}
}
