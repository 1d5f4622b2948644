package members_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// replacing is `ha-install replace` as a workflow.
func replacing(name, lost, with string, c *inventory.Cluster, start *sim.State, dirs [2]string) scenario.Workflow {
	whole := c
	if with != "" {
		whole = inventory.WithoutHost(c, lost)
	}
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.ReplaceHost(ctx, w, scenario.WithoutCA(c), dirs[0], lost, with, cut)
			return err
		},
		Wrong: func(w *sim.World) string {
			wrong := scenario.NotJoined(w, whole)
			if noted := noted(w); !strings.HasSuffix(noted, ", ended") {
				wrong += "; noted: " + noted
			}
			if with != "" && slices.Contains(w.API.Names("nodes"), "/"+lost) {
				wrong += "; the Node " + lost + " is left"
			}
			return wrong
		},
		About: scenario.NotTheLock,
	}
}

func noted(w *sim.World) string {
	data, _ := w.API.Get("configmaps", "kube-system", "ha-install")["data"].(map[string]any)
	text, _ := data["replacing"].(string)
	return text
}

func TestReplaceByAnotherHostStoppedAnywhere(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(three)
	start := scenario.StateAfterLoss(t, three, four, dirs[0], func(w *sim.World) { w.Destroy("cp-1") })
	f := replacing("replace of the first master, dead, by another host", "cp-1", "cp-4", four, start, dirs)
	f.About = func(c sim.Call) bool { return scenario.NotTheLock(c) && c.Host != "cp-4" } // apply's tests cover the join
	f.Everywhere(t)
}

func TestReplaceByTheSameHostStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, c, c, dirs[0], func(w *sim.World) {
		w.Destroy("cp-1")
		w.Wipe(c, "cp-1")
	})
	replacing("replace of the first master by itself, reinstalled", "cp-1", "", c, start, dirs).Everywhere(t)
}

func TestReplaceOfWipedDataStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, c, c, dirs[0], func(w *sim.World) {
		w.WipeData("cp-2")
		w.FailOverLeases("cp-2")
	})
	replacing("replace of a master without its data", "cp-2", "", c, start, dirs).Everywhere(t)
}

func TestReplaceAtANewAddressStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, moved, dirs := clusters.Prod(), clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, c, c, dirs[0], func(w *sim.World) {
		w.WipeData("cp-2") // a simulated etcd would go on at any address
		w.FailOverLeases("cp-2")
	})
	h := &moved.Spec.Hosts[slices.Index(inventory.HostNames(moved.Spec.Hosts), "cp-2")]
	h.Address, h.InternalAddress = "198.51.100.42", "198.51.100.42"
	replacing("replace of a master that has a new address", "cp-2", "", moved, start, dirs).Everywhere(t)
}

func TestReplaceOfTheVIPsHolderStoppedAnywhere(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.BalancedOnMasters(clusters.Prod()), scenario.BaseDirs(t)
	four := scenario.FourMasters(three)
	start := scenario.StateAfterLoss(t, three, four, dirs[0], func(w *sim.World) { w.Destroy("cp-1") })
	f := replacing("replace of a dead master that held the VIP", "cp-1", "cp-4", four, start, dirs)
	f.About = scenario.IsBalancerCall
	f.Everywhere(t)
}

// renewLease renews a Node's lease, as its kubelet does.
func renewLease(w *sim.World, node string) {
	w.API.Set("leases", "kube-node-lease", node, coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{RenewTime: &metav1.MicroTime{Time: time.Now()}}})
}

// TestReplaceRefuses covers hosts that are not lost or cannot be replaced.
func TestReplaceRefuses(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(three)
	start := scenario.InstalledState(t, three, four)
	rows := []struct {
		name       string
		lost, with string
		prepare    func(*testing.T, *sim.World)
		want       []string
	}{
		{"one that lives", "cp-2", "cp-4", nil, []string{"cp-2 is not dead", "cp-1: port 2379 is open", "ha-install remove"}},
		{"one that lives, by itself", "cp-2", "", nil, []string{"cp-2 is not lost", "has its etcd data"}},
		{"one whose etcd alone is down", "cp-2", "cp-4", func(_ *testing.T, w *sim.World) { w.Host("cp-2").EtcdDown = true }, []string{"port 2379 refuses connections, so the host is up"}},
		{"one whose kubelet renews its lease", "cp-2", "cp-4", func(t *testing.T, w *sim.World) {
			renewLease(w, "cp-2")
			w.Destroy("cp-2")
			ctx, cancel := context.WithCancel(context.Background())
			t.Cleanup(cancel)
			go func() {
				for ctx.Err() == nil {
					select {
					case <-ctx.Done():
					case <-time.After(10 * time.Second):
						renewLease(w, "cp-2")
					}
				}
			}()
		}, []string{"its kubelet has renewed its Node's lease"}},
		{"one that is dead, without a replacement", "cp-2", "", func(_ *testing.T, w *sim.World) { w.Destroy("cp-2") }, []string{"cannot be reached", "--with NEWHOST"}},
		{"two that are dead", "cp-2", "cp-4", func(_ *testing.T, w *sim.World) {
			w.MayLoseQuorum = true
			w.Destroy("cp-2")
			w.Host("cp-3").EtcdDown = true
		}, []string{"NO QUORUM", "ha-install recover"}},
		{"a worker", "w-1", "cp-4", nil, []string{"no master w-1"}},
		{"by a worker", "cp-2", "w-1", nil, []string{"no master w-1", "an additional master"}},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, four)
				w.Slow = true
				if row.prepare != nil {
					row.prepare(t, w)
				}
				before := w.Votes()
				_, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(four), dirs[0], row.lost, row.with, nil)
				if err == nil {
					t.Fatal("not refused")
				}
				for _, text := range row.want {
					if !strings.Contains(err.Error(), text) {
						t.Errorf("%q does not say %q", err, text)
					}
				}
				if diff := cmp.Diff(before, w.Votes()); diff != "" || len(w.Host("cp-4").Files) > 0 || noted(w) != "" {
					t.Errorf("something was changed before it was refused:\n%s", diff)
				}
			})
		})
	}
}

// An etcd without data creates the directory and exits. If it recovers during the wait, it
// is not lost.
func TestReplaceOfAnEtcdThatDoesNotComeUp(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	for name, comesUp := range map[string]bool{"never": false, "after a minute": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				id := string(w.Host("cp-2").Files[layout.EtcdMemberDir+"/id"].Content)
				w.WipeData("cp-2")
				w.Host("cp-2").Put(layout.EtcdMemberDir+"/id", 0o600, "nobody's")
				votes := w.Votes()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if comesUp {
					go func() {
						select {
						case <-ctx.Done():
						case <-time.After(time.Minute):
							w.Restore("cp-2", layout.EtcdMemberDir+"/id", id)
						}
					}()
				}
				_, err := scenario.ReplaceHost(ctx, w, scenario.WithoutCA(c), dirs[0], "cp-2", "", nil)
				var alive *liveness.AliveError
				switch {
				case comesUp && !errors.As(err, &alive), comesUp && !slices.Equal(w.Votes(), votes):
					t.Errorf("error %v, members %q", err, w.Votes())
				case !comesUp && (err != nil || scenario.NotJoined(w, c) != "" || len(w.Lost()) > 0):
					t.Errorf("error %v, %s, lost %q", err, scenario.NotJoined(w, c), w.Lost())
				}
			})
		})
	}
}

// A failed first probe must not shorten the wait.
func TestReplaceProbesForTwoMinutes(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(three)
	start := scenario.StateAfterLoss(t, three, four, dirs[0], func(w *sim.World) { w.Destroy("cp-3") })
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, four)
		w.Slow = true
		began := time.Now()
		var changed, removed time.Duration
		w.Watch(func(m sim.Moment) {
			switch {
			case m.Name == "etcd remove":
				removed = time.Since(began)
			case strings.HasPrefix(m.Name, "PUT ") && changed == 0:
				changed = time.Since(began)
			}
		})
		first := &sim.Cut{Host: "cp-1", Name: "GET /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/cp-3", Nth: 1, Fault: sim.Fails}
		if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(four), dirs[0], "cp-3", "cp-4", first); err != nil {
			t.Fatal(err)
		}
		if changed < quorum.MinDead {
			t.Errorf("the cluster was changed after %s, want %s", changed, quorum.MinDead)
		}
		if removed < quorum.MinDead || removed > quorum.MinDead+time.Minute {
			t.Errorf("the member was removed after %s, want %s and a little", removed, quorum.MinDead)
		}
		tally, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(four), dirs[0], "cp-3", "cp-4", nil)
		if err != nil || tally.Changed > 0 {
			t.Errorf("a second replace changed %d, error %v", tally.Changed, err)
		}
		if _, there := w.Host("cp-4").Files[kubehost.AdminConf]; !there {
			t.Error("cp-4 has not joined")
		}
	})
}

// The plan names the leaving member and its replacement, and changes nothing.
func TestPlanOfAReplacement(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(three)
	start := scenario.StateAfterLoss(t, three, four, dirs[0], func(w *sim.World) { w.Destroy("cp-3") })
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, four)
		w.Slow = true
		target, o, err := members.ReplaceTarget(scenario.WithoutCA(four), scenario.NameList("cp-3"), scenario.NameList("cp-4"))
		if err != nil {
			t.Fatal(err)
		}
		o.Backup = scenario.BackupsIn(w)
		var told []string
		plan, err := scenario.PlanBy(t.Context(), t, w, target, dirs[0], func(ctx context.Context, sess *session.Session) (session.Plan, error) {
			return members.Replace(o).Plan(ctx, sess, func(text string) { told = append(told, text) })
		})
		if err != nil {
			t.Fatal(err)
		}
		if text := strings.Join(told, "\n"); !strings.Contains(text, "cp-3 is unreachable now") {
			t.Errorf("the plan tells %q", text)
		}
		want := []string{"backup", "begin", "cp-3: delete-node", "cp-3: release-pods", "cp-3: remove-member", "cp-4: join", "fetch-backup"}
		if diff := cmp.Diff(want, scenario.InState(plan, phase.ToChange)); diff != "" {
			t.Errorf("to change (-want +got):\n%s", diff)
		}
	})
}

// corruptData gives cp-2 data that etcd cannot start with.
func corruptData(w *sim.World) {
	w.WipeData("cp-2")
	w.Host("cp-2").Put(layout.EtcdMemberDir+"/id", 0o600, "nobody's")
}

// apply does not update the note of an interrupted replacement, so it stays unfinished.
func TestReplaceAgainAfterApplyFinishedTheJoin(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		corruptData(w)
		cut := sim.Cut{Host: "cp-1", Name: "etcd promote", Nth: 1, When: sim.After, Fault: sim.Dies}
		if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(c), dirs[0], "cp-2", "", &cut); err == nil {
			t.Fatal("it was not killed")
		}
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[0])
		corruptData(w)
		if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(c), dirs[0], "cp-2", "", nil); err != nil || scenario.NotJoined(w, c) != "" {
			t.Errorf("error %v, %s", err, scenario.NotJoined(w, c))
		}
	})
}

func TestReplaceTheSameMasterTwice(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		for n := range 2 {
			corruptData(w)
			tally, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(c), dirs[0], "cp-2", "", nil)
			if err != nil || scenario.NotJoined(w, c) != "" {
				t.Errorf("replacement %d: changed %d, error %v, %s, noted %q", n+1, tally.Changed, err, scenario.NotJoined(w, c), noted(w))
			}
		}
	})
}

// The note exists, but the next run must not mistake the corrupt data for that of the join.
func TestReplaceInterruptedBeforeFence(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		corruptData(w)
		target, o, err := members.ReplaceTarget(scenario.WithoutCA(c), scenario.NameList("cp-2"), nil)
		if err != nil {
			t.Fatal(err)
		}
		w.MayLeave = []string{"cp-2"}
		ctx, end := context.WithCancel(t.Context())
		defer end()
		ctx = w.Begin(ctx, nil)
		sess := session.Connect(ctx, target, dirs[0], w.Dial)
		o.Backup = scenario.BackupsIn(w)
		run := phase.Runner{Events: func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "fence" {
				end()
			}
		}}
		if err := members.Replace(o).Run(ctx, sess, nil, &run); err == nil {
			t.Error("it was not interrupted")
		}
		sess.Close()
		tally, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(c), dirs[0], "cp-2", "", nil)
		if err != nil || scenario.NotJoined(w, c) != "" {
			t.Errorf("the second run: changed %d, error %v, %s, noted %q", tally.Changed, err, scenario.NotJoined(w, c), noted(w))
		}
	})
}
