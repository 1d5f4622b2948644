package apply_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// scaleOut adds two masters and a worker to three masters.
func scaleOut(t *testing.T) scenario.Workflow {
	t.Helper()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	five := scenario.FiveMasters(three)
	return scenario.Applying("apply from 3 to 5 masters", five, scenario.InstalledState(t, three, five), dirs)
}

// changesOfMembers returns the faults before and after each membership change.
func changesOfMembers(trace []sim.Call, victims []string, faults ...sim.Fault) []sim.Cut {
	var cuts []sim.Cut
	promoted := false
	for _, c := range trace {
		if !c.Writes || !strings.HasPrefix(c.Name, "etcd ") || promoted {
			continue // the second join repeats the first
		}
		promoted = c.Name == "etcd promote"
		for _, fault := range faults {
			for _, when := range []sim.When{sim.Before, sim.After} {
				for _, victim := range victims {
					cuts = append(cuts, sim.Cut{Host: c.Host, Name: c.Name, Nth: c.Nth, When: when, Fault: fault, Victim: victim})
				}
			}
		}
	}
	return cuts
}

// Both balancers fail during a scale-out. Quorum is still visible over SSH, and no host joins.
// If HAProxy was only stopped, apply starts it before the first join.
func TestFault6NoBalancerIsLeft(t *testing.T) {
	t.Parallel()
	f := scaleOut(t)
	stop := func(w *sim.World) {
		w.Host("lb-1").Units["haproxy.service"].Active, w.Host("lb-2").Units["haproxy.service"].Active = false, false
	}
	for _, row := range []struct {
		name string
		lose func(*sim.World)
		want []string // in the reason; none: all join
	}{
		{"HAProxy is stopped on both", stop, nil},
		{"HAProxy ends on both before the first join", func(w *sim.World) {
			w.Watch(func(m sim.Moment) {
				if m.Host == "cp-4" && strings.Contains(m.Name, controlplane.StepPrepare) {
					stop(w)
				}
			})
		}, []string{"cp-4 does not reach the API", "lb-1: haproxy is not active", "lb-2: haproxy is not active"}},
		{"both hosts are off", func(w *sim.World) { w.Destroy("lb-1"); w.Destroy("lb-2") }, []string{"lb-1", "lb-2"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := f.World(t, f.Start)
				w.MayLoseQuorum = true // the test itself takes the VIP down
				before := w.Votes()
				row.lose(w)
				err := f.Run(t.Context(), w, true, nil)
				if len(row.want) == 0 {
					if text := scenario.Unfinished(w, f.Cluster); err != nil || text != "" {
						t.Errorf("error %v; %s", err, text)
					}
					return
				}
				for _, text := range row.want {
					if err == nil || !strings.Contains(err.Error(), text) {
						t.Errorf("error %v, want %q", err, text)
					}
				}
				if votes := w.Votes(); !slices.Equal(votes, before) || len(w.Violations()) > 0 {
					t.Errorf("members %q, %q", votes, w.Violations())
				}
				sess := session.ConnectAsync(w.Begin(t.Context(), nil), clusters.Prod(), "", w.Dial)
				defer sess.Close()
				if st := status.Collect(t.Context(), sess); st.Quorum.State != quorum.Pass || st.State != quorum.Degraded || !strings.Contains(strings.Join(st.Problems, "\n"), "lb-2: ") {
					t.Errorf("%s, quorum %s, problems %q", st.State, st.Quorum.State, st.Problems)
				}
			})
		})
	}
}

// The run leaves the minority alone and continues once the term is stable.
func TestFault7LeaderCutOffAroundEachChangeOfMembers(t *testing.T) {
	t.Parallel()
	scaleOut(t).InjectFaults(t, func(trace []sim.Call) []sim.Cut {
		return changesOfMembers(trace, []string{"", "cp-2"}, sim.Isolates)
	})
}

// The request may or may not have been applied. The member list decides.
func TestFault21LeaderDiesInEachChangeOfMembers(t *testing.T) {
	t.Parallel()
	f := scaleOut(t)
	f.InjectFaults(t, func(trace []sim.Call) []sim.Cut {
		return changesOfMembers(trace, []string{""}, sim.EtcdDies, sim.Reboots)
	})
}

// An interrupted join left the learner.
func TestFault21LeaderDiesInTheRemovalOfALearner(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	var interrupted *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		w.Watch(func(m sim.Moment) {
			if m.Name == "etcd add https://198.51.100.23:2380" {
				interrupted = m.Keep()
			}
		})
		scenario.MustApply(t, w, c, dirs[0])
	})
	scenario.Applying("apply after a join that added a learner", c, interrupted, dirs).InjectFaults(t, func(trace []sim.Call) []sim.Cut {
		return slices.DeleteFunc(changesOfMembers(trace, []string{""}, sim.EtcdDies, sim.Reboots), func(c sim.Cut) bool { return c.Name != "etcd remove" })
	})
}

// The host reboots at every command of the join, and before and after its promotion. The join
// must finish or roll back.
func TestFault8HostRebootsInItsJoin(t *testing.T) {
	t.Parallel()
	f := scaleOut(t)
	f.InjectFaults(t, func(trace []sim.Call) []sim.Cut {
		cuts := changesOfMembers(trace, []string{"cp-4"}, sim.Reboots)
		for _, c := range trace {
			if c.Host == "cp-4" && strings.Contains(c.Name, " of column-") {
				cuts = append(cuts, sim.Cut{Host: c.Host, Name: c.Name, Nth: c.Nth, When: sim.After, Fault: sim.Reboots})
			}
		}
		return cuts
	})
}

// The step keeps running, its result is read, and nothing runs twice. The first run succeeds.
func TestFault2ConnectionDropsInTheJoin(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	for _, act := range []string{
		"act 1 of column-start-1", "act 2 of column-start-1", "act 1 of column-settle-1", "act 4 of column-settle-1", "act 5 of column-settle-1", "act 1 of column-finish-1",
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := scenario.NewWorld(t, c)
			w.Slow = true
			cut := sim.Cut{Host: "cp-2", Name: act, Nth: 1, When: sim.After, Fault: sim.Disconnects}
			if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], &cut, nil); err != nil || !w.CutReached() {
				t.Errorf("%s: struck %t, %v", cut, w.CutReached(), err)
			}
			for p := range w.Host("cp-2").Files {
				if strings.Contains(p, "column-start-2") || strings.Contains(p, "column-settle-2") || strings.Contains(p, "column-finish-2") {
					t.Errorf("%s: %s: a step was run twice", cut, p)
				}
			}
			if bad := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(bad, "") != "" {
				t.Errorf("%s: %q", cut, bad)
			}
		})
	}
}

// The error names the member's ID and the command to run.
func TestFault9GhostVoter(t *testing.T) {
	t.Parallel()
	f := scaleOut(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		w.AddGhost("198.51.100.99")
		before := w.Votes()
		began := time.Now()
		err := f.Run(t.Context(), w, true, nil)
		if err == nil || !strings.Contains(err.Error(), "ghost voter") || !strings.Contains(err.Error(), "dead000000000001") || !strings.Contains(err.Error(), "member remove") {
			t.Errorf("error %v", err)
		}
		if took := time.Since(began); took > time.Minute {
			t.Errorf("it took %s to say so", took)
		}
		if votes := w.Votes(); !slices.Equal(votes, before) || len(w.Violations()) > 0 {
			t.Errorf("members %q, %q", votes, w.Violations())
		}
	})
}

// A learner never catches up or never starts. apply removes it, cleans the host and keeps the
// earlier voters. Once the host is fixed, the same command finishes.
func TestFault22PromoteTimesOut(t *testing.T) {
	t.Parallel()
	neverJoins(t, func(h *sim.Host, broken bool) { h.Behind = broken })
}

func TestFault22KubeletNeverStarts(t *testing.T) {
	t.Parallel()
	neverJoins(t, func(h *sim.Host, broken bool) { h.EtcdDown = broken })
}

func neverJoins(t *testing.T, set func(h *sim.Host, broken bool)) {
	t.Helper()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		h := w.Host("cp-3")
		set(h, true)
		began := time.Now()
		_, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil)
		if err == nil || !strings.HasPrefix(err.Error(), "cp-3: join: ") {
			t.Errorf("error %v", err)
		}
		t.Logf("given up after %s: %v", time.Since(began).Round(time.Second), err)
		if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-2 voter"}) {
			t.Errorf("members %q", votes)
		}
		for p := range h.Files {
			if strings.HasPrefix(p, kubehost.EtcdDir+"/") || strings.HasPrefix(p, kubehost.ManifestDir) {
				t.Errorf("the host still has %s", p)
			}
		}
		if scenario.FingerprintOn(h) == "" {
			t.Errorf("the host has no CA set any more")
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
		set(h, false)
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[1], nil, nil); err != nil {
			t.Errorf("fixed: %v", err)
		}
		if bad := scenario.Unfinished(w, c); bad != "" {
			t.Error(bad)
		}
	})
}

// The upload is killed after each file. No file is partial, and the next run uploads the rest.
func TestFault33PushOfTheCACutHalfWay(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := preparing("apply up to kubeadm init", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	f.About = func(c sim.Call) bool { return strings.HasPrefix(c.Name, "upload "+kubehost.PKIDir) }
	_, want, points := f.Undisturbed(t)
	if len(points) < 3*8 {
		t.Fatalf("only %d points", len(points))
	}
	whole := map[string]bool{}
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range sets[0].Files() {
		whole[string(file.Content)] = true
	}
	for i := range scenario.SampleSize(len(points)) {
		p := points[i*len(points)/scenario.SampleSize(len(points))]
		fakeclock.Run(t, func(t *testing.T) {
			w := f.World(t, p.State)
			for _, ih := range c.ControlPlanes() {
				for _, name := range pki.Names {
					if file, ok := w.Host(ih.Name).Files[kubehost.PKIDir+"/"+name]; ok && !whole[string(file.Content)] {
						t.Errorf("%s: %s: %s is incomplete", p.Story, ih.Name, name)
					}
				}
			}
		})
		f.ResumeFrom(t, p, want)
	}
}

// The disk may fail at any write. The run stops soon and names the host.
func TestFault35DiskTurnsReadOnly(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Applying("apply on bare hosts", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	trace, _, _ := f.Undisturbed(t)
	var cuts []sim.Cut
	for _, c := range trace {
		if c.Writes && c.Name != "lock" && c.Name != "raise" && !strings.HasPrefix(c.Name, "etcd ") && !strings.Contains(c.Name, "/api") {
			cuts = append(cuts, sim.Cut{Host: c.Host, Name: c.Name, Nth: c.Nth, Fault: sim.BreaksDisk})
		}
	}
	for _, cut := range scenario.Sample(cuts, 4*scenario.FaultsPerKind()) {
		fakeclock.Run(t, func(t *testing.T) {
			w := f.World(t, f.Start)
			calls := 0
			w.Watch(func(m sim.Moment) {
				if w.Host(cut.Host).ReadOnly && m.Host == cut.Host {
					t.Errorf("%s: %s wrote to a read-only disk", cut, m.Name)
				}
			})
			began := time.Now()
			err := f.Run(t.Context(), w, false, &cut)
			if err == nil || !w.CutReached() || !strings.Contains(err.Error(), cut.Host) {
				t.Errorf("%s: struck %t, error %v", cut, w.CutReached(), err)
			}
			for _, c := range w.Trace() {
				if c.Host == cut.Host && c.Name == cut.Name {
					calls++
				}
			}
			if took := time.Since(began); calls > cut.Nth+1 || took > 10*time.Minute {
				t.Errorf("%s: tried %d times, for %s", cut, calls, took)
			}
		})
	}
	t.Logf("%d of %d writes tried", min(len(cuts), 4*scenario.FaultsPerKind()), len(cuts))
}

// reset cleans up after an apply that was killed at any point. Then apply creates a cluster.
func TestResetAfterAKilledApply(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	_, _, points := scenario.Applying("apply on bare hosts", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs).Undisturbed(t)
	every := max(1, len(points)/(5*scenario.FaultsPerKind()))
	tried := 0
	for i := every / 2; i < len(points); i += every {
		tried++
		fakeclock.Run(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), scenario.RunBudget)
			defer cancel()
			f := scenario.Resetting("reset", c, points[i].State, dirs)
			w := f.World(t, points[i].State)
			if err := f.Run(ctx, w, false, nil); err != nil {
				t.Errorf("%s: reset: %v", points[i].Story, err)
			}
			if bad := strings.Join(append(w.Lost(), stillThere(w, c)...), "; "); bad != "" {
				t.Errorf("%s: after reset: %s", points[i].Story, bad)
			}
			if err := f.Then(ctx, w); err != nil {
				t.Errorf("%s: %v", points[i].Story, err)
			}
		})
	}
	t.Logf("reset after apply: killed at %d of %d points", tried, len(points))
}

// stillThere lists the files that a reset should have removed.
func stillThere(w *sim.World, c *inventory.Cluster) []string {
	var bad []string
	for _, ih := range c.Spec.Hosts {
		h := w.Host(ih.Name)
		for p := range h.Files {
			for _, gone := range []string{kubehost.ManifestDir, kubehost.PKIDir, kubehost.EtcdDir + "/", "/var/lib/kubelet/", layout.MarkerFile} {
				if strings.HasPrefix(p, gone) && !strings.Contains(p, ".ha-install-") {
					bad = append(bad, fmt.Sprintf("%s still has %s", ih.Name, p))
				}
			}
		}
	}
	return bad
}
