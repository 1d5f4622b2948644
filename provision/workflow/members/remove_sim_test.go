package members_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// removing is `ha-install remove` as a workflow; an apply with the host still in
// the inventory has to join it again.
func removing(name, host string, c *inventory.Cluster, start *sim.State, dirs [2]string) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RemoveHost(ctx, w, scenario.WithoutCA(c), members.RemoveOptions{Host: host, Force: true}, cut)
			return err
		},
		Wrong: func(w *sim.World) string { return strings.Join(notRemoved(w, c, host), "; ") },
		Then: func(ctx context.Context, w *sim.World) error {
			if _, err := scenario.ApplyAll(ctx, w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil {
				return fmt.Errorf("apply with %s still in the inventory: %w", host, err)
			}
			if bad := append(w.Violations(), scenario.NotJoined(w, c)); strings.Join(bad, "") != "" {
				return fmt.Errorf("apply with %s still in the inventory: %q", host, bad)
			}
			return nil
		},
	}
}

// notRemoved lists traces of the host in the cluster and of the cluster on the host.
func notRemoved(w *sim.World, c *inventory.Cluster, name string) []string {
	var wrong []string
	ih, _ := c.HostByName(name)
	h := w.Host(name)
	if text := scenario.Unfinished(w, inventory.WithoutHost(c, name)); text != "" {
		wrong = append(wrong, text)
	}
	if slices.Contains(w.API.Names("nodes"), "/"+name) {
		wrong = append(wrong, "its Node is there")
	}
	for _, pod := range w.API.Names("pods") {
		if strings.HasSuffix(pod, "-"+name) && strings.HasPrefix(pod, "kube-system/") {
			wrong = append(wrong, pod+" is there")
		}
	}
	for _, unit := range []string{"kubelet.service", "keepalived.service"} {
		if u := h.Units[unit]; u != nil && (u.Active || u.Enabled) {
			wrong = append(wrong, "it still has "+unit)
		}
	}
	for _, p := range []string{kubehost.KubeletConf, kubehost.AdminConf, layout.EtcdManifest, layout.EtcdMemberDir + "/id"} {
		if _, there := h.Files[p]; there {
			wrong = append(wrong, "it still has "+p)
		}
	}
	if text := string(h.Files[layout.MarkerFile].Content); !strings.Contains(text, `"removed":"from cluster prod, `) {
		wrong = append(wrong, "its marker says "+text)
	}
	if kept := scenario.KeysAndData(h); len(kept) > 0 {
		wrong = append(wrong, fmt.Sprintf("it keeps %q", kept))
	}
	if ih.Role == inventory.RoleWorker {
		return wrong
	}
	for _, lb := range inventory.WithoutHost(c, name).Balancers() {
		for _, p := range []string{templates.HAProxyConfigPath, templates.KeepalivedPath} {
			if strings.Contains(string(w.Host(lb.Name).Files[p].Content), ih.InternalAddress) {
				wrong = append(wrong, lb.Name+" still has its address in "+p)
			}
		}
	}
	cm := w.API.Get("configmaps", "kube-system", layout.KubeadmConfigMap)
	if text, _ := cm["data"].(map[string]any)[layout.KubeadmConfigKey].(string); strings.Contains(text, ih.InternalAddress) || !strings.Contains(text, "certSANs") {
		wrong = append(wrong, "kubeadm-config has its address:\n"+text)
	}
	return wrong
}

func TestRemoveStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	for _, host := range []string{"cp-1", "w-1", "lb-1"} {
		t.Run(host, func(t *testing.T) {
			f := removing("remove "+host, host, c, start, dirs)
			f.About = scenario.NotTheLock
			f.Everywhere(t)
		})
	}
}

func TestRemoveOfAMasterThatBalancesStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.BalancedOnMasters(clusters.Prod()), scenario.BaseDirs(t)
	f := removing("remove of a master that balances", "cp-1", c, scenario.InstalledState(t, c, c), dirs)
	f.About = scenario.IsBalancerCall
	f.Everywhere(t)
}

func TestRemoveChangesNothingASecondTime(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		if _, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), members.RemoveOptions{Host: "cp-2", Force: true}, nil); err != nil {
			t.Fatal(err)
		}
		before := w.Snapshot(nil)
		tally, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), members.RemoveOptions{Host: "cp-2"}, nil)
		if err != nil || tally.Changed > 0 {
			t.Errorf("a second remove changed %d, error %v", tally.Changed, err)
		}
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Errorf("a second remove (-before +after):\n%s", diff)
		}
		var told []string
		say := func(e phase.Event) {
			if e.Kind == phase.Notice && strings.Contains(e.Message, "was removed") {
				told = append(told, e.Message)
			}
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(inventory.WithoutHost(c, "cp-2")), dirs[0], nil, say); err != nil || tally.Changed > 0 || len(told) > 0 {
			t.Errorf("apply without its lines: changed %d, error %v, told %q", tally.Changed, err, told)
		}
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, say); err != nil || len(told) != 1 || !strings.HasPrefix(told[0], "cp-2 was removed") {
			t.Errorf("apply with its lines: error %v, told %q", err, told)
		}
		if text := scenario.NotJoined(w, c); text != "" || len(w.Violations()) > 0 {
			t.Error(text, w.Violations())
		}
	})
}

func TestRemoveRefuses(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	stopKeepalived := func(w *sim.World) { w.Host("lb-2").Units["keepalived.service"].Active = false }
	rows := []struct {
		name    string
		host    string
		force   bool
		prepare func(*sim.World)
		want    []string
	}{
		{"no fault tolerance afterwards", "cp-3", false, nil, []string{"can lose 1 now, and none afterwards", "after it: voters 2, quorum 2, healthy 2, can lose 0", "--force"}},
		{"a live one while another is dead", "cp-3", true, func(w *sim.World) { w.Host("cp-1").EtcdDown = true }, []string{"1 of 2 voters would be healthy, 2 are needed"}},
		{"a balancer while the other one is down", "lb-1", true, stopKeepalived, []string{"keepalived", "lb-2"}},
		{"an unknown name", "cp-9", true, nil, []string{"no host cp-9"}},
		{"no quorum", "cp-3", true, func(w *sim.World) { w.Host("cp-1").EtcdDown, w.Host("cp-2").EtcdDown = true, true }, []string{"no quorum"}},
		{"an unknown host on the network", "w-1", true, func(w *sim.World) { w.AddGhost("198.51.100.99") }, []string{"ghost voter"}},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				if row.prepare != nil {
					w.MayLoseQuorum = true // the test itself may break quorum
					row.prepare(w)
				}
				before := w.Snapshot(nil)
				_, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), members.RemoveOptions{Host: row.host, Force: row.force}, nil)
				if err == nil {
					t.Fatal("not refused")
				}
				for _, text := range row.want {
					if !strings.Contains(err.Error(), text) {
						t.Errorf("%q does not say %q", err, text)
					}
				}
				if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
					t.Errorf("something was changed before it was refused:\n%s", diff)
				}
			})
		})
	}
}

// TestPlanOfARemovalIsWhatItDoes plans and removes from the beginning and from
// states that a killed removal leaves.
func TestPlanOfARemovalIsWhatItDoes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := removing("remove", "cp-1", c, scenario.InstalledState(t, c, c), dirs)
	f.About = scenario.NotTheLock
	_, _, points := f.Undisturbed(t)
	for _, p := range scenario.SamplePoints(points) {
		if p.State.Steps() > 0 {
			continue
		}
		fakeclock.Run(t, func(t *testing.T) {
			w := f.World(t, p.State)
			o := members.RemoveOptions{Host: "cp-1", Force: true, Backup: scenario.BackupsIn(w)}
			plan, err := scenario.PlanBy(t.Context(), t, w, scenario.WithoutCA(c), dirs[0], func(ctx context.Context, sess *session.Session) (session.Plan, error) {
				return members.Remove(o).Plan(ctx, sess, nil)
			})
			if err != nil {
				t.Fatalf("%s: %v", p.Story, err)
			}
			w.MayLeave = []string{"cp-1"}
			ctx := w.Begin(t.Context(), nil)
			sess := session.Connect(ctx, scenario.WithoutCA(c), dirs[0], w.Dial)
			defer sess.Close()
			var changed []string
			run := &phase.Runner{Events: func(e phase.Event) {
				if e.Kind == phase.Finished {
					changed = append(changed, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
				}
			}}
			if err := members.Remove(o).Run(ctx, sess, &plan, run); err != nil {
				t.Fatalf("%s: %v", p.Story, err)
			}
			scenario.CompareWith(t, p.Story, plan, changed)
		})
	}
}

// keepalived is off on all masters that would remain.
func TestRemoveKeepsAVIPHolder(t *testing.T) {
	t.Parallel()
	c := clusters.BalancedOnMasters(clusters.Prod())
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		holds := func(ih inventory.Host) bool { return w.Host(ih.Name).HoldsVIP() }
		masters := c.ControlPlanes()
		holder := masters[slices.IndexFunc(masters, holds)]
		for _, ih := range masters {
			if ih.Name != holder.Name {
				w.Host(ih.Name).Units["keepalived.service"].Active = false
			}
		}
		_, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), members.RemoveOptions{Host: holder.Name, Force: true}, nil)
		if bad := w.Violations(); err == nil || !strings.Contains(err.Error(), "keepalived") || len(bad) > 0 || !holds(holder) {
			t.Errorf("error %v; %s holds the VIP: %v; %q", err, holder.Name, holds(holder), bad)
		}
	})
}

func TestRemoveDeletesTheRestoreNote(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), members.RemoveOptions{Host: "cp-3", Force: true}, nil); err != nil {
			t.Fatal(err)
		}
		if note, left := w.Host("cp-3").Files[state.RestoreRecord.Path]; left {
			t.Errorf("cp-3 was removed, and still has %s", note.Content)
		}
	})
}
