package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/sim"
)

// twoDead are the masters that are lost at once: the first one, and one that joined.
var twoDead = []string{"cp-1", "cp-4"}

// fiveOnly is a cluster of five masters, and andTwoMore has two more that are not
// there yet.
func fiveOnly(c *inventory.Cluster) *inventory.Cluster { return withoutHost(fiveMasters(c), "w-2") }

func andTwoMore(five *inventory.Cluster) *inventory.Cluster {
	seven := *five
	seven.Spec.Hosts = slices.Clone(five.Spec.Hosts)
	for i, name := range []string{"cp-6", "cp-7"} {
		address := fmt.Sprintf("198.51.100.%d", 50+i)
		seven.Spec.Hosts = append(seven.Spec.Hosts, inventory.Host{Name: name, Address: address, InternalAddress: address, Role: inventory.RoleControlPlane})
	}
	return &seven
}

func lessHosts(c *inventory.Cluster, names []string) *inventory.Cluster {
	for _, name := range names {
		c = withoutHost(c, name)
	}
	return c
}

// destroy takes the power of hosts for good, and waits until others lead etcd.
func destroy(w *sim.World, names []string) {
	for _, name := range names {
		w.Destroy(name)
	}
	for range 2 { // who asks first has them elect one
		w.Leader()
		time.Sleep(10 * time.Second)
	}
}

// removeDead is `ha-install remove --dead`; cut may be nil.
func removeDead(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, dead []string, cut *sim.Cut) (phase.Tally, error) {
	target, o, err := RemoveDeadTarget(c, dead)
	if err != nil {
		return phase.Tally{}, err
	}
	return overcome(ctx, w, target, dir, o, cut)
}

// leftOf says what the cluster still has of hosts that are out.
func leftOf(w *sim.World, c *inventory.Cluster, names []string) string {
	less := lessHosts(c, names)
	wrong := joined(w, less)
	if noted := noted(w); !strings.HasSuffix(noted, noteEnded) {
		wrong += "; noted: " + noted
	}
	cm, _ := w.API.Get("configmaps", "kube-system", configMap)["data"].(map[string]any)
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
		if text, _ := cm[configMapKey].(string); strings.Contains(text, ih.InternalAddress) {
			wrong += "; kubeadm-config has its address"
		}
	}
	return wrong
}

// removingDead is `ha-install remove --dead` as a workflow; afterwards the hosts have
// to join again by apply: installed anew or, every other one, powered on as they were
// and cleaned.
func removingDead(name string, dead []string, c *inventory.Cluster, start *sim.State, dirs [2]string) workflow {
	return workflow{
		name: name, c: c, start: start,
		run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := removeDead(ctx, w, withoutCA(c), dirs[0], dead, cut)
			return err
		},
		wrong: func(w *sim.World) string { return leftOf(w, c, dead) },
		then: func(ctx context.Context, w *sim.World) error {
			for i, host := range dead {
				if i%2 == 0 {
					w.Wipe(c, host)
					continue
				}
				w.PowerOn(host)
				var conflict *ConflictError
				if _, err := applyAll(ctx, w, withoutCA(c), dirs[0], nil, nil); !errors.As(err, &conflict) || !strings.Contains(conflict.Run, "ha-install remove INVENTORY "+host) {
					return fmt.Errorf("apply with %s as it was: %w", host, err)
				}
				if _, err := removeHost(ctx, w, withoutCA(c), RemoveOptions{Host: host}, nil); err != nil {
					return fmt.Errorf("cleaning %s, which was powered on again: %w", host, err)
				}
			}
			if _, err := applyAll(ctx, w, withoutCA(c), dirs[0], nil, nil); err != nil {
				return fmt.Errorf("apply with %q powered on again: %w", dead, err)
			}
			if bad := append(w.Broken(), joined(w, c)); strings.Join(bad, "") != "" {
				return fmt.Errorf("apply with %q powered on again: %q", dead, bad)
			}
			return nil
		},
		about: notTheLock,
	}
}

func TestReplaceOfTwoOfFiveStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), baseDirs(t)
	seven := andTwoMore(five)
	newcomers := []string{"cp-6", "cp-7"}
	workflow{
		name: "replace of two of five masters, dead, by two others", c: seven,
		start: loss(t, five, seven, dirs[0], func(w *sim.World) { destroy(w, twoDead) }),
		run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := replaceHosts(ctx, w, withoutCA(seven), dirs[0], twoDead, newcomers, cut)
			return err
		},
		wrong: func(w *sim.World) string {
			wrong := joined(w, lessHosts(seven, twoDead))
			if noted := noted(w); !strings.HasSuffix(noted, noteEnded) {
				wrong += "; noted: " + noted
			}
			return wrong
		},
		about: func(c sim.Call) bool { return notTheLock(c) && !slices.Contains(newcomers, c.Host) }, // who join as in an apply
	}.everywhere(t)
}

func TestReplaceOfTwoOfFiveByOneOfThemStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), baseDirs(t)
	workflow{
		name: "replace of two of five masters: one was installed anew, the other is dead for good", c: five,
		start: loss(t, five, five, dirs[0], func(w *sim.World) {
			destroy(w, twoDead)
			w.Wipe(five, twoDead[1])
		}),
		run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := replaceHosts(ctx, w, withoutCA(five), dirs[0], twoDead, twoDead[1:], cut)
			return err
		},
		wrong: func(w *sim.World) string { return joined(w, withoutHost(five, twoDead[0])) },
		about: func(c sim.Call) bool { return notTheLock(c) && c.Writes },
	}.everywhere(t)
}

func TestRemoveOfTwoDeadStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), baseDirs(t)
	start := loss(t, five, five, dirs[0], func(w *sim.World) { destroy(w, twoDead) })
	removingDead("remove of two of five masters, dead", twoDead, five, start, dirs).everywhere(t)
}

func TestRemoveOfTwoDeadThatBalancedStoppedAnywhere(t *testing.T) {
	t.Parallel()
	five, dirs := onMasters(fiveOnly(clusters.Prod())), baseDirs(t)
	start := loss(t, five, five, dirs[0], func(w *sim.World) { destroy(w, twoDead) })
	f := removingDead("remove of two dead masters that balanced, one with the VIP", twoDead, five, start, dirs)
	f.about, f.then = ofTheBalancer, nil
	f.everywhere(t)
}

// TestRemoveOfTheDeadSaysWhatIsLeft of what the cluster can lose, and takes workers too.
func TestRemoveOfTheDeadSaysWhatIsLeft(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), baseDirs(t)
	five := fiveOnly(three)
	starts := map[*inventory.Cluster]*sim.State{three: finished(t, three, three), five: finished(t, five, five)}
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
			bubble(t, func(t *testing.T) {
				w := starts[row.c].World(t, row.c)
				w.Slow = true
				destroy(w, row.dead)
				target, o, err := RemoveDeadTarget(withoutCA(row.c), row.dead)
				if err != nil {
					t.Fatal(err)
				}
				o.Backup = backupsIn(w)
				var told []string
				if _, err = planBy(t.Context(), t, w, target, dirs[0], func(ctx context.Context, site *Site) (Plan, error) {
					return ReplaceWorkflow(o).Plan(ctx, site, func(text string) { told = append(told, text) })
				}); err != nil {
					t.Fatal(err)
				}
				for _, want := range row.want {
					if text := strings.Join(told, "\n"); !strings.Contains(text, want) || strings.Contains(text, "warning") != strings.Contains(fmt.Sprint(row.want), "warning") {
						t.Errorf("the plan does not say %q, or warns: %s", want, text)
					}
				}
				if _, err := removeDead(t.Context(), w, withoutCA(row.c), dirs[0], row.dead, nil); err != nil || leftOf(w, row.c, row.dead) != "" || len(w.Broken()) > 0 {
					t.Errorf("error %v, %s, %q", err, leftOf(w, row.c, row.dead), w.Broken())
				}
				if tally, err := removeDead(t.Context(), w, withoutCA(row.c), dirs[0], row.dead, nil); err != nil || tally.Changed > 0 {
					t.Errorf("a second time: changed %d, error %v", tally.Changed, err)
				}
			})
		})
	}
}

// TestPlanOfTwoRemovals has each begin with the numbers that the one before leaves.
func TestPlanOfTwoRemovals(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), baseDirs(t)
	start := loss(t, five, five, dirs[0], func(w *sim.World) { destroy(w, twoDead) })
	bubble(t, func(t *testing.T) {
		w := start.World(t, five)
		w.Slow = true
		target, o, err := RemoveDeadTarget(withoutCA(five), twoDead)
		if err != nil {
			t.Fatal(err)
		}
		o.Backup = backupsIn(w)
		plan, err := planBy(t.Context(), t, w, target, dirs[0], func(ctx context.Context, site *Site) (Plan, error) { return ReplaceWorkflow(o).Plan(ctx, site, nil) })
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
		changes := []string{"backup", "begin", "cp-1: delete-node", "cp-1: remove-member", "cp-4: delete-node", "cp-4: remove-member", "end", "kubeadm-config", "lb-1: balancer", "lb-2: balancer"}
		if diff := cmp.Diff(changes, inState(plan, phase.ToChange)); diff != "" {
			t.Errorf("to change (-want +got):\n%s", diff)
		}
	})
}
