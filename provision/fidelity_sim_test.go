package provision_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/test/fake/fidelity"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/golden"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// sceneOn is a scene on one of the world's hosts.
func sceneOn(t *testing.T, w *sim.World, c *inventory.Cluster, name string) *fidelity.Scene {
	t.Helper()
	dial := func(name string) host.Host {
		ih, _ := c.HostByName(name)
		h, err := w.Dial(t.Context(), c, ih, "")
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	return &fidelity.Scene{T: t, Cluster: c, Dial: dial, Host: dial(name), Pause: time.Sleep}
}

// registerClaimScripts registers the scripts that the fidelity claims run.
func registerClaimScripts(w *sim.World) {
	w.StepScript(fidelity.StepDone, func(*sim.Host, []string) []func() error { return nil })
	w.StepScript(fidelity.StepFails, func(*sim.Host, []string) []func() error {
		return []func() error{func() error {
			return &host.RunError{Code: 1, Stderr: "it broke"}
		}}
	})
	w.StepScript(fidelity.StepLong, func(*sim.Host, []string) []func() error {
		wait := func() error { return nil }
		return []func() error{wait, wait, wait, wait}
	})
	w.Script(fidelity.EtcdStand, func(h *sim.Host, _ []string) ([]byte, error) { return []byte(h.EtcdState() + "\n"), nil })
	w.Script(fidelity.EndEtcd, func(h *sim.Host, _ []string) ([]byte, error) {
		h.EndAPI()
		h.EndEtcd()
		return nil, nil
	})
	w.Script(fidelity.MakeBridge, func(h *sim.Host, _ []string) ([]byte, error) { h.Bridge = "made"; return nil, nil })
	w.Script(fidelity.SeeBridge, func(h *sim.Host, _ []string) ([]byte, error) {
		if h.Bridge == "" {
			return []byte("gone\n"), nil
		}
		return []byte("there\n"), nil
	})
	w.Script(fidelity.MakePolicyRules, func(h *sim.Host, _ []string) ([]byte, error) { h.PolicyRules = true; return nil, nil })
	w.Script(fidelity.SeePolicyRules, func(h *sim.Host, _ []string) ([]byte, error) {
		return []byte(map[bool]string{true: "there\n", false: "gone\n"}[h.PolicyRules]), nil
	})
	w.Script(fidelity.RemoveTheirRules, func(*sim.Host, []string) ([]byte, error) { return nil, nil })
	w.Script(fidelity.PutBack, func(h *sim.Host, args []string) ([]byte, error) {
		h.Rename(args[0], layout.EtcdMemberDir)
		return nil, nil
	})
}

func TestSimulatedHostsMatchRealOnes(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		registerClaimScripts(w)
		w.Begin(context.Background(), nil)
		fidelity.Check(t.Context(), sceneOn(t, w, c, "w-1"), slices.Concat(fidelity.Bare(), fidelity.Facts()))
	})
}

func TestSimulatedClustersMatchRealOnes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.WithCertificates(clusters.WithBackup(clusters.Prod(), ""), ""), scenario.BaseDirs(t) // as the lab's inventory
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		scenario.MustApply(t, w, c, dirs[0])
		golden.Check(t, "fidelity/applied.golden", lines(fidelity.Simulated(w, c)))
		registerClaimScripts(w)
		w.Begin(t.Context(), nil)
		fidelity.Check(t.Context(), sceneOn(t, w, c, "cp-1"), fidelity.Master())
		fidelity.Check(t.Context(), sceneOn(t, w, c, "cp-2"), fidelity.Renewal())
		fidelity.Check(t.Context(), sceneOn(t, w, c, "lb-1"), fidelity.Balancer())
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		scenario.MustApply(t, w, c, dirs[0])
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "fidelity/reset.golden", lines(fidelity.Simulated(w, c).Hosts()))
		registerClaimScripts(w)
		w.Begin(t.Context(), nil)
		fidelity.Check(t.Context(), sceneOn(t, w, c, "cp-1"), fidelity.Reset())
	})
}

func lines(s fidelity.State) []byte { return []byte(strings.Join(s, "\n") + "\n") }

// byState are calls whose effects are compared as a whole: by the state that an
// apply and a reset leave, which e2e compares with real hosts.
var byState = []string{
	"act",     // of steps: kubeadm's phases and our scripts
	"sh ...",  // cleanup scripts, status probes and drill faults; e2e checks their results
	"end of ", // steps
}

var attempt = regexp.MustCompile(`-[0-9]+$`)

// TestEveryFakeIsCompared collects the calls that the workflows make. A fidelity claim or the
// comparison of states must cover each one.
func TestEveryFakeIsCompared(t *testing.T) {
	t.Parallel()
	three, dirs := scenario.LabeledCluster(t), scenario.BaseDirs(t)
	five := scenario.FiveMasters(three)
	copied := scenario.CopiedEvery(t, scenario.WithoutCA(five), "6h")
	calls := map[string]bool{}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, five)
		w.Slow, w.MayLoseQuorum = true, true
		note := func() {
			for _, c := range w.Trace() {
				calls[attempt.ReplaceAllString(c.Name, "")] = true
			}
		}
		scenario.MustApply(t, w, three, dirs[0])
		note()
		scenario.MustApply(t, w, five, dirs[0])
		note()
		if _, err := scenario.DrillAll(t.Context(), w, five, dirs[0], &phase.Runner{}, "etcd"); err != nil {
			t.Fatal(err)
		}
		note()
		scenario.FillEtcd(w)
		if _, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(five), etcdops.DisarmAlarms(), nil); err != nil {
			t.Fatal(err)
		}
		note()
		for _, what := range []session.Workflow{timers.Install(), timers.Uninstall()} {
			if _, _, err := scenario.RunWorkflow(t.Context(), w, copied, what, nil); err != nil {
				t.Fatal(err)
			}
			note()
		}
		if _, err := scenario.BackUp(t.Context(), w, five, snapshot.Options{Directory: t.TempDir()}, nil, nil); err != nil {
			t.Fatal(err)
		}
		note()
		made, err := scenario.BackUp(t.Context(), w, five, snapshot.Options{Directory: t.TempDir()}, nil, nil)
		if err == nil {
			_, err = scenario.RestoreAll(t.Context(), w, five, dirs[0], restore.Options{From: made.Path}, nil, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		note()
		for _, gone := range []string{"cp-5", "w-2"} {
			if _, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(five), members.RemoveOptions{Host: gone}, nil); err != nil {
				t.Fatal(err)
			}
			note()
		}
		if err := scenario.ResetAll(t.Context(), w, five, nil); err != nil {
			t.Fatal(err)
		}
		note()
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, three)
		w.Slow = true
		scenario.MustApply(t, w, scenario.AtOlderVersion(three), dirs[0])
		if _, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(three), dirs[0], nil); err != nil {
			t.Fatal(err)
		}
		for _, c := range w.Trace() {
			calls[attempt.ReplaceAllString(c.Name, "")] = true
		}
	})
	four := scenario.FourMasters(three)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, four)
		w.Slow = true
		scenario.MustApply(t, w, three, dirs[0])
		w.Destroy("cp-3")
		if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(four), dirs[0], "cp-3", "cp-4", nil); err != nil {
			t.Fatal(err)
		}
		for _, c := range w.Trace() {
			calls[attempt.ReplaceAllString(c.Name, "")] = true
		}
	})
	lost, c := scenario.LoseAll(t, three, dirs[0]), scenario.NewHostsCluster(t)
	other := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := other.World(t, c)
		w.Slow = true
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, nil); err != nil {
			t.Fatal(err)
		}
		for _, c := range w.Trace() {
			calls[attempt.ReplaceAllString(c.Name, "")] = true
		}
	})
	claims := slices.Concat(fidelity.Bare(), fidelity.Facts(), fidelity.Master(), fidelity.Balancer(), fidelity.Reset())
	compared := 0
	for name := range calls {
		if fidelity.Covered(claims, name) || slices.ContainsFunc(byState, func(form string) bool { return strings.HasPrefix(name, form) }) {
			compared++
			continue
		}
		t.Errorf("nothing compares what simulated hosts do on %q with real ones: it needs a claim in test/fake/fidelity", name)
	}
	t.Logf("%d claims for %d different calls", len(claims), compared)
}

// A simulated step runs all its commands even if its caller disconnects. A fidelity claim
// checks the same on real hosts.
func TestAStepRunsAllItsCommands(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	for _, when := range []sim.When{sim.Before, sim.After} {
		for act := range 3 {
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				w.Slow = true
				var made []int
				w.StepScript("three acts", func(*sim.Host, []string) []func() error {
					var acts []func() error
					for i := range 3 {
						acts = append(acts, func() error { made = append(made, i); return nil })
					}
					return acts
				})
				cut := sim.Cut{Host: "cp-1", Name: fmt.Sprintf("act %d of three-1", act+1), Nth: 1, When: when, Fault: sim.Fails}
				ctx := w.Begin(t.Context(), &cut)
				h := sceneOn(t, w, c, "cp-1").Host
				three := host.Step{ID: "three-1", Argv: []string{"sh", "-c", "three acts", "sh"}}
				if _, err := h.Step(ctx, three); !errors.Is(err, host.ErrConnectionLost) {
					t.Errorf("%s: %v", cut, err)
				}
				r, err := h.Step(ctx, three)
				if err != nil || !r.Attached || !slices.Equal(made, []int{0, 1, 2}) {
					t.Errorf("%s: acts %v, attached %t, error %v", cut, made, r.Attached, err)
				}
			})
		}
	}
}
