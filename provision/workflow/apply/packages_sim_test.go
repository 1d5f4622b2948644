package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The bundle has haproxy and keepalived in version 1, and no procps. Repositories have version 0.
func TestPackagesWithSoftwareFromUpstream(t *testing.T) {
	const all = "haproxy keepalived procps"
	dirs := scenario.BaseDirs(t)
	for _, row := range []struct{ name, has, repositories, plan, version, refusal string }{
		{"nothing is missing", all, all, "", "", ""},
		{"repositories come first", "procps", all, "haproxy keepalived", "0", ""},
		{"then the bundle", "procps", "", "haproxy keepalived", "1", ""},
		{"neither has it", "", "", "", "", "found no source for the packages procps"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := clusters.Prod()
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				h := w.Host("lb-1")
				for name := range strings.FieldsSeq(row.has) {
					h.Packages[name] = "installed"
				}
				if row.repositories != "" {
					h.Put(sim.AptSources, 0o644, row.repositories)
				}
				ctx := w.Begin(t.Context(), nil)
				k, err := node.Open(ctx, session.Connect(ctx, c, dirs[0], w.Dial))
				if err != nil {
					t.Fatal(err)
				}
				defer k.Close()
				k.Cluster.Spec.Software.Source = "upstream"
				ih, _ := c.HostByName("lb-1")
				p := node.InstallSoftware(k, ih)
				changes, planErr := p.Explain(ctx)
				if !slices.EqualFunc(changes, strings.Fields(row.plan), func(c phase.Change, name string) bool { return c.Name == name }) {
					t.Errorf("the plan is %+v, want %q", changes, row.plan)
				}
				for _, err := range []error{planErr, p.Do(ctx)} {
					if (err == nil) != (row.refusal == "") || !strings.Contains(fmt.Sprint(err), row.refusal) {
						t.Errorf("error %v, want %q", err, row.refusal)
					}
				}
				if done, err := p.Done(ctx); err != nil || done != (row.refusal == "") || h.PackageVersions["haproxy"] != row.version {
					t.Errorf("done %t, %v; versions %v", done, err, h.PackageVersions)
				}
			})
		})
	}
}
