package members_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// twoDead are the masters that are lost at once: the first one, and one that joined.
var twoDead = []string{"cp-1", "cp-4"}

// fiveOnly returns a cluster of five masters and one worker.
func fiveOnly(c *inventory.Cluster) *inventory.Cluster {
	return inventory.WithoutHost(scenario.FiveMasters(c), "w-2")
}

// andTwoMore adds two masters that have not joined yet.
func andTwoMore(five *inventory.Cluster) *inventory.Cluster {
	seven := *five
	seven.Spec.Hosts = slices.Clone(five.Spec.Hosts)
	for i, name := range []string{"cp-6", "cp-7"} {
		address := fmt.Sprintf("198.51.100.%d", 50+i)
		seven.Spec.Hosts = append(seven.Spec.Hosts, inventory.Host{Name: name, Address: address, InternalAddress: address, Role: inventory.RoleControlPlane})
	}
	return &seven
}

// leftovers lists what the cluster still has of removed hosts.
func leftovers(w *sim.World, c *inventory.Cluster, names []string) string {
	less := scenario.WithoutHosts(c, names)
	wrong := scenario.NotJoined(w, less)
	if noted := noted(w); !strings.HasSuffix(noted, ", ended") {
		wrong += "; noted: " + noted
	}
	cm, _ := w.API.Get("configmaps", "kube-system", layout.KubeadmConfigMap)["data"].(map[string]any)
	for _, name := range names {
		ih, _ := c.HostByName(name)
		if slices.Contains(w.API.Names("nodes"), "/"+name) {
			wrong += "; the Node " + name + " is left"
		}
		for _, lb := range less.Balancers() {
			for path, f := range w.Host(lb.Name).Files {
				if strings.HasPrefix(path, "/etc/haproxy/") || strings.HasPrefix(path, "/etc/keepalived/") {
					if strings.Contains(string(f.Content), ih.InternalAddress) {
						wrong += "; " + lb.Name + " still has its address in " + path
					}
				}
			}
		}
		if text, _ := cm[layout.KubeadmConfigKey].(string); strings.Contains(text, ih.InternalAddress) {
			wrong += "; kubeadm-config has its address"
		}
	}
	return wrong
}

// removingDead is `ha-install remove --dead` as a workflow. Afterwards apply must rejoin
// the hosts: alternately reinstalled, or powered on and cleaned.
func removingDead(name string, dead []string, c *inventory.Cluster, start *sim.State, dirs [2]string) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RemoveDead(ctx, w, scenario.WithoutCA(c), dirs[0], dead, cut)
			return err
		},
		Wrong: func(w *sim.World) string { return leftovers(w, c, dead) },
		Then: func(ctx context.Context, w *sim.World) error {
			for i, host := range dead {
				if i%2 == 0 {
					w.Wipe(c, host)
					continue
				}
				w.PowerOn(host)
				var conflict *failure.ConflictError
				if _, err := scenario.ApplyAll(ctx, w, scenario.WithoutCA(c), dirs[0], nil, nil); !errors.As(err, &conflict) || !strings.Contains(conflict.Run, "ha-install remove INVENTORY "+host) {
					return fmt.Errorf("apply with %s as it was: %w", host, err)
				}
				if _, err := scenario.RemoveHost(ctx, w, scenario.WithoutCA(c), members.RemoveOptions{Host: host}, nil); err != nil {
					return fmt.Errorf("cleaning %s, which was powered on again: %w", host, err)
				}
			}
			if _, err := scenario.ApplyAll(ctx, w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil {
				return fmt.Errorf("apply with %q powered on again: %w", dead, err)
			}
			if bad := append(w.Violations(), scenario.NotJoined(w, c)); strings.Join(bad, "") != "" {
				return fmt.Errorf("apply with %q powered on again: %q", dead, bad)
			}
			return nil
		},
		About: scenario.NotTheLock,
	}
}

func TestReplaceOfTwoOfFiveStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	seven := andTwoMore(five)
	newcomers := []string{"cp-6", "cp-7"}
	scenario.Workflow{
		Name: "replace of two of five masters, dead, by two others", Cluster: seven,
		Start: scenario.StateAfterLoss(t, five, seven, dirs[0], func(w *sim.World) { scenario.Destroy(w, twoDead) }),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.ReplaceHosts(ctx, w, scenario.WithoutCA(seven), dirs[0], twoDead, newcomers, cut)
			return err
		},
		Wrong: func(w *sim.World) string {
			wrong := scenario.NotJoined(w, scenario.WithoutHosts(seven, twoDead))
			if noted := noted(w); !strings.HasSuffix(noted, ", ended") {
				wrong += "; noted: " + noted
			}
			return wrong
		},
		About: func(c sim.Call) bool { return scenario.NotTheLock(c) && !slices.Contains(newcomers, c.Host) }, // apply's tests cover the joins
	}.Everywhere(t)
}

func TestReplaceOfTwoOfFiveByOneOfThemStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	scenario.Workflow{
		Name: "replace of two of five masters: one was reinstalled, the other is dead for good", Cluster: five,
		Start: scenario.StateAfterLoss(t, five, five, dirs[0], func(w *sim.World) {
			scenario.Destroy(w, twoDead)
			w.Wipe(five, twoDead[1])
		}),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.ReplaceHosts(ctx, w, scenario.WithoutCA(five), dirs[0], twoDead, twoDead[1:], cut)
			return err
		},
		Wrong: func(w *sim.World) string { return scenario.NotJoined(w, inventory.WithoutHost(five, twoDead[0])) },
		About: func(c sim.Call) bool { return scenario.NotTheLock(c) && c.Writes },
	}.Everywhere(t)
}

func TestRemoveOfTwoDeadStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, five, five, dirs[0], func(w *sim.World) { scenario.Destroy(w, twoDead) })
	removingDead("remove of two of five masters, dead", twoDead, five, start, dirs).Everywhere(t)
}

func TestRemoveOfTwoDeadThatBalancedStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := clusters.BalancedOnMasters(fiveOnly(clusters.Prod())), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, five, five, dirs[0], func(w *sim.World) { scenario.Destroy(w, twoDead) })
	f := removingDead("remove of two dead masters that balanced, one with the VIP", twoDead, five, start, dirs)
	f.About, f.Then = scenario.IsBalancerCall, nil
	f.Everywhere(t)
}

func TestRemoveDeadReportsFaultTolerance(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	five := fiveOnly(three)
	starts := map[*inventory.Cluster]*sim.State{three: scenario.InstalledState(t, three, three), five: scenario.InstalledState(t, five, five)}
	for _, row := range []struct {
		name string
		c    *inventory.Cluster
		dead []string
		want []string
	}{
		{"two of five", five, twoDead, []string{"without cp-1, cp-4: voters 3  quorum 2  healthy 3  can lose 1", "cp-4 is unreachable now"}},
		{"one of three", three, []string{"cp-2"}, []string{"without cp-2: voters 2  quorum 2  healthy 2  can lose 0", "warning: the cluster can lose no master"}},
		{"one of five and a worker", five, []string{"w-1", "cp-5"}, []string{"without w-1, cp-5: voters 4  quorum 3  healthy 4  can lose 1", "w-1 is unreachable now"}},
		{"a worker", three, []string{"w-1"}, []string{"w-1 is unreachable now"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := starts[row.c].World(t, row.c)
				w.Slow = true
				scenario.Destroy(w, row.dead)
				target, o, err := members.RemoveDeadTarget(scenario.WithoutCA(row.c), row.dead)
				if err != nil {
					t.Fatal(err)
				}
				o.Backup = scenario.BackupsIn(w)
				var told []string
				if _, err = scenario.PlanBy(t.Context(), t, w, target, dirs[0], func(ctx context.Context, sess *session.Session) (session.Plan, error) {
					return members.Replace(o).Plan(ctx, sess, func(text string) { told = append(told, text) })
				}); err != nil {
					t.Fatal(err)
				}
				for _, want := range row.want {
					if text := strings.Join(told, "\n"); !strings.Contains(text, want) || strings.Contains(text, "warning") != strings.Contains(fmt.Sprint(row.want), "warning") {
						t.Errorf("the plan does not say %q, or warns: %s", want, text)
					}
				}
				if _, err := scenario.RemoveDead(t.Context(), w, scenario.WithoutCA(row.c), dirs[0], row.dead, nil); err != nil || leftovers(w, row.c, row.dead) != "" || len(w.Violations()) > 0 {
					t.Errorf("error %v, %s, %q", err, leftovers(w, row.c, row.dead), w.Violations())
				}
				if tally, err := scenario.RemoveDead(t.Context(), w, scenario.WithoutCA(row.c), dirs[0], row.dead, nil); err != nil || tally.Changed > 0 {
					t.Errorf("a second time: changed %d, error %v", tally.Changed, err)
				}
			})
		})
	}
}

// The second removal starts from the quorum numbers that the first leaves.
func TestPlanOfTwoRemovals(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, five, five, dirs[0], func(w *sim.World) { scenario.Destroy(w, twoDead) })
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, five)
		w.Slow = true
		target, o, err := members.RemoveDeadTarget(scenario.WithoutCA(five), twoDead)
		if err != nil {
			t.Fatal(err)
		}
		o.Backup = scenario.BackupsIn(w)
		plan, err := scenario.PlanBy(t.Context(), t, w, target, dirs[0], func(ctx context.Context, sess *session.Session) (session.Plan, error) {
			return members.Replace(o).Plan(ctx, sess, nil)
		})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, step := range plan.Steps {
			for _, change := range step.Changes {
				for _, f := range change.Figures {
					got = append(got, fmt.Sprintf("%s: %s %d, %d", step.Host, f.Name, f.Before, f.After))
				}
			}
		}
		want := []string{
			"cp-1: voters 5, 4", "cp-1: quorum 3, 3", "cp-1: healthy 3, 3", "cp-1: can lose 0, 0",
			"cp-4: voters 4, 3", "cp-4: quorum 3, 2", "cp-4: healthy 3, 3", "cp-4: can lose 0, 1",
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("figures (-want +got):\n%s", diff)
		}
		changes := []string{"backup", "begin", "cp-1: delete-node", "cp-1: remove-member", "cp-4: delete-node", "cp-4: remove-member", "end", "fetch-backup", "kubeadm-config", "lb-1: balancer", "lb-2: balancer", "release-pods"}
		if diff := cmp.Diff(changes, scenario.InState(plan, phase.ToChange)); diff != "" {
			t.Errorf("to change (-want +got):\n%s", diff)
		}
	})
}
