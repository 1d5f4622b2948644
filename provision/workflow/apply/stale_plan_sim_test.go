package apply_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// only is the cluster with the named hosts alone.
func only(c *inventory.Cluster, names ...string) *inventory.Cluster {
	small := *c
	small.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(h inventory.Host) bool { return !slices.Contains(names, h.Name) })
	return &small
}

func TestPlanOfAChangeIsWhatApplyDoes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		small := only(c, "lb-1", "lb-2", "cp-1", "cp-2")
		if _, err := scenario.ApplyChanges(t.Context(), w, small, dirs[0]); err != nil {
			t.Fatal(err)
		}
		rows := []struct {
			name   string
			change func() *inventory.Cluster
			want   []string // among what would change
			not    []string // no step of these hosts would
		}{
			{"a master and a worker more", func() *inventory.Cluster { return c }, []string{"cp-3: join", "w-1: join", "lb-1: balancer", "lb-2: balancer", "data-path"}, nil},
			{"another label", func() *inventory.Cluster {
				c.Spec.Hosts[5].Labels = map[string]string{"disk": "fast"}
				return c
			}, []string{"w-1: labels"}, []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3"}},
			{"another virtual router", func() *inventory.Cluster { c.Spec.LoadBalancer.VirtualRouterID = 77; return c },
				[]string{"lb-1: balancer", "lb-2: balancer"}, []string{"cp-1", "cp-2", "cp-3", "w-1"}},
			{"another setting of containerd", func() *inventory.Cluster {
				c.Spec.Containerd = map[string]any{"debug": map[string]any{"level": "info"}}
				return c
			}, []string{"cp-1: configure", "cp-2: configure", "cp-3: configure", "w-1: configure"}, []string{"lb-1", "lb-2"}},
		}
		for _, row := range rows {
			plan := scenario.ComparePlan(t.Context(), t, row.name, w, row.change(), dirs[0])
			would := scenario.InState(plan, phase.ToChange)
			for _, id := range row.want {
				if !slices.Contains(would, id) {
					t.Errorf("%s: %s is not among what would change: %q", row.name, id, would)
				}
			}
			for _, id := range would {
				if host, _, ok := strings.Cut(id, ": "); ok && slices.Contains(row.not, host) {
					t.Errorf("%s: %s would change", row.name, id)
				}
			}
		}
	})
}

// The hosts or the inventory change between a plan and its apply.
func TestStalePlanIsNotApplied(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		plan, err := scenario.PlanOf(t.Context(), t, w, c, dirs[0])
		if err != nil {
			t.Fatal(err)
		}
		tryPlan := func(c *inventory.Cluster) error {
			ctx := w.Begin(t.Context(), nil)
			sess := session.Connect(ctx, c, dirs[0], w.Dial)
			defer sess.Close()
			return apply.Workflow(apply.Options{}).Run(ctx, sess, &plan, &phase.Runner{})
		}
		refused := func(what string, c *inventory.Cluster, texts ...string) {
			t.Helper()
			before := withoutLock(w.Snapshot(nil))
			err := tryPlan(c)
			var moved *session.StalePlanError
			if !errors.As(err, &moved) {
				t.Fatalf("%s: error %v", what, err)
			}
			for _, text := range texts {
				if !strings.Contains(err.Error(), text) {
					t.Errorf("%s: %q is not in:\n%v", what, text, err)
				}
			}
			if diff := cmp.Diff(before, withoutLock(w.Snapshot(nil))); diff != "" {
				t.Errorf("%s: hosts were changed (-before +after):\n%s", what, diff)
			}
		}
		other := *c
		other.Spec.LoadBalancer.VirtualRouterID = 77
		refused("another inventory", &other, "spec.loadBalancer.virtualRouterID has changed", "lb-1: balancer: a different change to /etc/keepalived/keepalived.conf")
		refused("a host less", only(c, "lb-1", "lb-2", "cp-1", "cp-2", "cp-3"), "spec.hosts[w-1] was removed")
		w.Host("cp-2").Packages["runc"] = "installed"
		refused("another state", c, "cp-2: software: a different change to iptables")
		delete(w.Host("cp-2").Packages, "runc")
		if err := tryPlan(c); err != nil {
			t.Fatal(err)
		}
		refused("it was applied already", c, "cp-1: claim: to change then, done now", " more")
	})
}

// withoutLock leaves out what the lock and the journal write on hosts.
func withoutLock(snapshot string) string {
	var kept []string
	for line := range strings.Lines(snapshot) {
		if !strings.Contains(line, " file /var/lib/ha-install/") || strings.Contains(line, layout.MarkerFile) {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "")
}
