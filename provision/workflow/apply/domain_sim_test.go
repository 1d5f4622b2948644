package apply_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// withDomains gives every host a domain. Two names differ only in it, and one is as long as a
// name may be.
func withDomains(t *testing.T) *inventory.Cluster {
	t.Helper()
	data, err := json.Marshal(clusters.Prod())
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("lb-1", "lb-1.example.com", "lb-2", "lb-2.example.com", "w-1", "w-1.example.com",
		"cp-1", "cp.a.example.com", "cp-2", "cp.b.example.com", "cp-3", "last."+strings.Repeat("a", 46)+".example.com").Replace(string(data))
	c, _, err := inventory.Parse("domains.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestHostNamesWithADomain(t *testing.T) {
	t.Parallel()
	c, dir := withDomains(t), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w, ctx, masters := scenario.NewWorld(t, c), t.Context(), inventory.HostNames(c.ControlPlanes())
		w.Host(masters[1]).Hostname, w.Host(masters[2]).Hostname = "cp", "last"
		scenario.MustApply(t, w, scenario.AtOlderVersion(c), dir)
		for _, name := range masters {
			if !strings.Contains(strings.Join(w.Votes(), ","), name+" voter") {
				t.Errorf("no member %s in %q", name, w.Votes())
			}
			if !strings.Contains(string(w.Host("lb-1.example.com").Files["/etc/haproxy/haproxy.cfg"].Content), "server "+name+" ") {
				t.Errorf("HAProxy has no server %s", name)
			}
		}
		scenario.MustUpgrade(t, w, c, dir)
		if _, err := scenario.RenewAll(ctx, w, scenario.WithoutCA(c), renew.Options{All: true}, nil); err != nil {
			t.Fatal(err)
		}
		if tally, err := scenario.ApplyAll(ctx, w, c, dir, nil, nil); err != nil || tally.Changed != 0 || scenario.NotJoined(w, c) != "" {
			t.Errorf("a second apply changed %d phases: %v %s", tally.Changed, err, scenario.NotJoined(w, c))
		}
		sess := session.Connect(w.Begin(ctx, nil), c, dir, w.Dial)
		if st := status.Collect(ctx, sess); len(st.Problems) > 0 {
			t.Errorf("status: %q", st.Problems)
		}
		if name, _ := sess.MasterByHostname(ctx, "cp"); name != masters[1] {
			t.Errorf("the hostname cp is taken for %s", name)
		}
		sess.Close()
		if _, err := members.FindRemovable(c, "w-1"); err == nil || !strings.Contains(err.Error(), "did you mean w-1.example.com?") {
			t.Errorf("remove w-1: %v", err)
		}
		if _, err := scenario.RemoveHost(ctx, w, scenario.WithoutCA(c), members.RemoveOptions{Host: masters[2], Force: true}, nil); err != nil || len(w.Votes()) != 2 {
			t.Errorf("remove: %v, members %q", err, w.Votes())
		}
	})
}

// A Node cannot be renamed.
func TestANewNameOfARunningNodeIsRefused(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, dir)
		for i, suffix := range map[int]string{3: ".example.com", 5: "-new"} {
			renamed, before := clusters.Prod(), w.Snapshot(nil)
			renamed.Spec.Hosts[i].Name += suffix
			ctx := w.Begin(t.Context(), nil)
			sess := session.Connect(ctx, renamed, dir, func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
				ih.Name = strings.TrimSuffix(ih.Name, suffix) // the same machine
				return w.Dial(ctx, c, ih, dir)
			})
			err := apply.Workflow(apply.Options{}).Run(ctx, sess, nil, &phase.Runner{})
			sess.Close()
			if diff := cmp.Diff(before, w.Snapshot(nil)); err == nil || !strings.Contains(err.Error(), "cannot rename") || diff != "" {
				t.Errorf("%v\n%.1000s", err, diff)
			}
		}
	})
}
