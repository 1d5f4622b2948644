package simulated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func withKubeadmsDNS(w *sim.World) {
	deployment := w.API.Get("deployments", "kube-system", "coredns")
	deployment["spec"].(kubeapi.Object)["replicas"] = 2
	w.API.Set("deployments", "kube-system", "coredns", deployment)
	service := w.API.Get("services", "kube-system", clusterdns.Service)
	delete(service["spec"].(kubeapi.Object), "trafficDistribution")
	w.API.Set("services", "kube-system", clusterdns.Service, service)
	removeLocalDNS(w)
}

func removeLocalDNS(w *sim.World) {
	w.API.Remove("daemonsets", "kube-system", clusterdns.DaemonSet)
	w.API.React("DELETE", "daemonsets", "kube-system", clusterdns.DaemonSet)
}

func statusNow(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) status.Status {
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	return status.Collect(ctx, s)
}

func wantLocalDNS(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if r := statusNow(t, w, c, dir).DNS; r == nil || len(r.Nodes) != len(c.Nodes()) || len(r.Warnings())+len(r.Problems()) > 0 {
		t.Errorf("DNS: %+v", r)
	}
	if n := dnsReplicas(w); n != "0" {
		t.Errorf("the Deployment has %s replicas", n)
	}
}

func dnsReplicas(w *sim.World) string {
	return fmt.Sprint(w.API.Get("deployments", "kube-system", "coredns")["spec"].(kubeapi.Object)["replicas"])
}

func TestUpgradeMovesLookupsBeforeItDrains(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		withKubeadmsDNS(w)
		w.API.Set("pods", "kube-system", "coredns-abc-x", corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"k8s-app": "kube-dns", "pod-template-hash": "abc"}},
			Status:     corev1.PodStatus{Phase: corev1.PodRunning, PodIPs: []corev1.PodIP{{IP: "10.244.0.2"}}},
		})
		var flows atomic.Int32
		flows.Store(3)
		w.Script("clusterdns/expire-flows.pl", func(h *sim.Host, ips []string) ([]byte, error) {
			if h.Name() != "w-1" || !slices.Equal(ips, []string{"10.244.0.2"}) || flows.Load() == 0 {
				return []byte("0\n"), nil
			}
			return fmt.Appendln(nil, flows.Add(-1)), nil
		})
		err := scenario.UpgradeWith(t.Context(), w, c, dir, upgrade.Options{Backup: scenario.BackupsIn(w), Before: func(context.Context, string) error {
			if flows.Load() > 0 {
				return errors.New("lookups still go to the Deployment's pod")
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		wantLocalDNS(t, w, c, dir)
	})
}

func TestTheDeploymentStaysUntilEveryNodeHasItsPod(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		withKubeadmsDNS(w)
		w.API.React = func(_, _, _, _ string) {} // no pod starts
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil); !strings.Contains(fmt.Sprint(err), "coredns-local is not ready on cp-1") || dnsReplicas(w) != "2" {
			t.Errorf("%s replicas, %v", dnsReplicas(w), err)
		}
	})
}

// withLateDNS starts the DaemonSet's pods only after that long.
func withLateDNS(w *sim.World, delay time.Duration) {
	withKubeadmsDNS(w)
	react, start := w.API.React, sync.OnceValue(func() time.Time { return time.Now().Add(delay) })
	w.API.React = func(method, resource, namespace, name string) {
		if name == clusterdns.DaemonSet && time.Now().Before(start()) {
			time.AfterFunc(time.Until(start()), func() { react(method, resource, namespace, name) })
			return
		}
		react(method, resource, namespace, name)
	}
}

func TestLateDNSPodsLeaveNothingToTheNextRun(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, from := scenario.BackedUpCluster(t, c, dir)
	for verb, run := range map[string]func(context.Context, *sim.World) error{
		"apply": func(ctx context.Context, w *sim.World) error {
			_, err := scenario.ApplyAll(ctx, w, c, dir, nil, nil)
			return err
		},
		"restore": func(ctx context.Context, w *sim.World) error {
			w.MayLoseQuorum = true
			_, err := scenario.RestoreAll(ctx, w, c, dir, restore.Options{From: from, Backup: scenario.BackupsIn(w)}, nil, nil)
			return err
		},
	} {
		t.Run(verb, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				withLateDNS(w, 140*time.Second)
				if err := run(t.Context(), w); err != nil {
					t.Fatal(err)
				}
				wantLocalDNS(t, w, c, dir)
			})
		})
	}
}

func TestUpgradeFinishesTheRolloutOfLateDNSPods(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		// An upgrade waits for the pods twice: before its drains and after them.
		withLateDNS(w, 6*time.Minute)
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, dir, w.Dial)
		defer s.Close()
		var gaveUp []string
		run := phase.Runner{Events: func(e phase.Event) {
			if strings.Contains(e.Message, "continuing with the running DNS pods") {
				gaveUp = append(gaveUp, e.Phase)
			}
		}}
		if err := upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}).Run(ctx, s, nil, &run); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(gaveUp, []string{"local-dns", "dns"}) {
			t.Errorf("the pods were late for %q", gaveUp)
		}
		wantLocalDNS(t, w, c, dir)
	})
}

func TestApplyBringsADeletedDaemonSetBack(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		removeLocalDNS(w)
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil); err != nil {
			t.Fatal(err)
		}
		wantLocalDNS(t, w, c, dir)
	})
}

func TestDrillFailsOnKubeadmsDNSAndApplyFixesIt(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		withKubeadmsDNS(w)
		st := statusNow(t, w, c, dir)
		if !strings.Contains(fmt.Sprint(st.Warnings), "no DNS pod runs on cp-1, ") {
			t.Errorf("warnings: %q", st.Warnings)
		}
		w.SharedDNS = st.Quorum.LeaderName // the drill's victim
		r, _ := scenario.DrillAll(t.Context(), w, c, dir, &phase.Runner{}, "master")
		if r.Verdict != drill.Fail || !strings.Contains(fmt.Sprint(r.Scenarios[0].Reasons), "lookups on w-1 failed") {
			t.Errorf("%s: %s", r.Verdict, r.Error)
		}
		if changed := scenario.InState(scenario.ComparePlan(t.Context(), t, "kubeadm's DNS", w, c, dir), phase.ToChange); !slices.Equal(changed, []string{"dns"}) {
			t.Errorf("apply changes %q", changed)
		}
		wantLocalDNS(t, w, c, dir)
	})
}

func TestRestoreEndsWithLocalDNS(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, from := scenario.BackedUpCluster(t, c, dir)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		withKubeadmsDNS(w)
		if _, err := scenario.RestoreAll(t.Context(), w, c, dir, restore.Options{From: from, Backup: scenario.BackupsIn(w)}, nil, nil); err != nil {
			t.Fatal(err)
		}
		wantLocalDNS(t, w, c, dir)
	})
}

func TestUpgradeRefusesToLoseACorefile(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		upgradeWithForward := func(forward string) (phase.Tally, error) {
			corefile := ".:53 {\nerrors\nhealth {\nlameduck 5s\n}\nready\nkubernetes cluster.local in-addr.arpa ip6.arpa {\npods insecure\nfallthrough in-addr.arpa ip6.arpa\nttl 30\n}\n" +
				"prometheus :9153\nforward . " + forward + "\ncache 30\nloop\nreload\nloadbalance\n}\n"
			w.API.Set("configmaps", "kube-system", "coredns", corev1.ConfigMap{Data: map[string]string{"Corefile": corefile}})
			return scenario.UpgradeAll(t.Context(), w, c, dir, nil)
		}
		var conflict *failure.ConflictError
		if tally, err := upgradeWithForward("192.0.2.1"); !errors.As(err, &conflict) || !strings.Contains(conflict.Run, "policy random") || tally.Changed > 0 {
			t.Fatalf("%+v, %v", tally, err)
		}
		if _, err := upgradeWithForward("192.0.2.1 {\npolicy random\n}"); err != nil {
			t.Fatal(err)
		}
		wantLocalDNS(t, w, c, dir)
	})
}

func TestNodesWhosePodsAreCutOffDoNotPass(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.PodsCut = true, []string{"cp-2", "w-1"}
		want := []string{"cp-2: does not reach the pods on w-1", "w-1: does not reach the pods on cp-2"}
		if st := statusNow(t, w, c, dir); st.State != quorum.Degraded || !slices.Equal(st.Problems, want) || st.Took.Duration() > timing.StatusBudget {
			t.Errorf("%s after %s: %q", st.State, st.Took, st.Problems)
		}
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil); !strings.Contains(fmt.Sprint(err), "likely cause: something drops UDP port 8472 or forwarded packets between cp-2 and w-1") {
			t.Errorf("apply: %v", err)
		}
	})
}

func TestPoliciesOfARunningClusterFollowTheInventory(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		flushed, locked := map[string]bool{}, true
		w.Script("netpolicy/flush.sh", func(h *sim.Host, _ []string) ([]byte, error) {
			if h.Name() == "w-1" && locked {
				locked = false
				return nil, errors.New("the table is locked")
			}
			flushed[h.Name()] = true
			return nil, nil
		})
		for i, step := range []struct {
			setting                inventory.NetworkPolicy
			enforced, asked, fails bool
		}{
			{setting: "", enforced: true},
			{setting: inventory.NetworkPolicyIgnore, fails: true},
			{setting: inventory.NetworkPolicyIgnore},
			{setting: "", asked: true},
			{setting: inventory.NetworkPolicyEnforce, enforced: true},
		} {
			edited, asked := clusters.Prod(), false
			edited.Spec.Network.CNI.NetworkPolicy = step.setting
			_, err := scenario.ApplyAll(t.Context(), w, edited, dir, nil, func(e phase.Event) {
				asked = asked || strings.Contains(e.Message, "does not enforce")
			})
			if enforced := w.API.Get("daemonsets", "kube-system", netpolicy.Name) != nil; enforced != step.enforced || asked != step.asked || (err != nil) != step.fails {
				t.Errorf("step %d: enforced %t, asked %t, %v", i, enforced, asked, err)
			}
		}
		if len(flushed) != len(c.Nodes()) {
			t.Errorf("rules were removed on %v", flushed)
		}
	})
}
