package endpoint_test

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

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/migrate/endpoint"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// at returns the test cluster with another endpoint. It always lists the balancers' hosts.
func at(mode inventory.BalancerMode, host string, port int) *inventory.Cluster {
	c := scenario.WithoutCA(clusters.Prod())
	c.Spec.Endpoint, c.Spec.LoadBalancer.Mode, c.Spec.LoadBalancer.VIP = inventory.Endpoint{Host: host, Port: port}, mode, host
	if c.BalancesLocally() {
		c.Spec.LoadBalancer = inventory.LoadBalancer{Mode: mode}
	}
	return c
}

var (
	dedicated = at(inventory.BalancerDedicated, "198.51.100.100", 6443)
	otherVIP  = at(inventory.BalancerDedicated, "198.51.100.101", 6443)
	otherPort = at(inventory.BalancerDedicated, "198.51.100.100", 6444)
	masters   = at(inventory.BalancerMasters, "198.51.100.102", 8443)
	local     = at(inventory.BalancerLocal, "127.0.0.1", 7443)
	localPort = at(inventory.BalancerLocal, "127.0.0.1", 7444)

	begin, finish = endpoint.Options{}, endpoint.Options{Finish: true}
)

// run runs the verb. The simulator wants the endpoints of served, and every kubelet's, to work at each moment.
func run(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, o endpoint.Options, cut *sim.Cut, served ...*inventory.Cluster) (phase.Tally, error) {
	w.Endpoints = []string{}
	for _, of := range served {
		w.Endpoints = append(w.Endpoints, of.Spec.Endpoint.Address())
	}
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer func() { _ = s.Close() }()
	var r phase.Runner
	err := endpoint.Workflow(o).Run(ctx, s, nil, &r)
	return r.Tally(), err
}

func mustRun(t *testing.T, w *sim.World, c *inventory.Cluster, o endpoint.Options, served ...*inventory.Cluster) (changed int) {
	t.Helper()
	tally, err := run(t.Context(), w, c, scenario.BaseDirs(t)[0], o, nil, served...)
	if bad := w.Violations(); err != nil || len(bad) > 0 {
		t.Fatalf("%v %q", err, bad)
	}
	return tally.Changed
}

// notMoved describes what still has the old endpoint, or returns "".
func notMoved(w *sim.World, from, to *inventory.Cluster, finished bool) string {
	var wrong []string
	old, address := from.Spec.Endpoint, to.Spec.Endpoint.Address()
	for _, ih := range to.Nodes() {
		h := w.Host(ih.Name)
		if !strings.Contains(string(h.Files[kubehost.KubeletConf].Content), "https://"+address+"\n") {
			wrong = append(wrong, "the kubelet of "+ih.Name+" lacks "+address)
		}
		if _, recorded := h.Files[state.EndpointRecord.Path]; finished && (recorded || h.Serves(old.Address())) {
			wrong = append(wrong, ih.Name+" still has the record, or reaches "+old.Address())
		}
	}
	for resource, name := range map[string][2]string{"configmaps": {"kube-system", layout.KubeadmConfigMap}, "daemonsets": {"kube-system", "kube-router-firewall"}} {
		if o := w.API.Get(resource, name[0], name[1]); o != nil && !strings.Contains(fmt.Sprint(o), fmt.Sprint(to.Spec.Endpoint.Port)) {
			wrong = append(wrong, name[1]+" lacks "+address)
		}
	}
	if stored := fmt.Sprint(w.API.Get("configmaps", "kube-system", layout.KubeadmConfigMap)); !strings.Contains(stored, "controlPlaneEndpoint: "+address) {
		wrong = append(wrong, "kubeadm-config lacks "+address)
	}
	if finished && old.Host != to.Spec.Endpoint.Host && !from.BalancesLocally() && len(w.Unnamed(old.Host)) < len(to.ControlPlanes()) {
		wrong = append(wrong, "certificates still have "+old.Host)
	}
	return strings.Join(wrong, "; ")
}

func wantNothingToApply(t *testing.T, w *sim.World, c *inventory.Cluster) {
	t.Helper()
	if changed, err := scenario.ApplyChanges(t.Context(), w, c, scenario.BaseDirs(t)[0]); err != nil || len(changed) > 0 {
		t.Errorf("apply changed %q: %v", changed, err)
	}
}

func installed(t *testing.T, c *inventory.Cluster, test func(t *testing.T, w *sim.World)) {
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) { test(t, start.World(t, c)) })
}

func TestEveryModeFollowsEveryOther(t *testing.T) {
	installed(t, dedicated, func(t *testing.T, w *sim.World) {
		from := dedicated
		for _, to := range []*inventory.Cluster{otherVIP, otherPort, masters, local, localPort, masters, dedicated, local, dedicated} {
			t.Logf("from %s to %s", from.EndpointSettings(), to.EndpointSettings())
			mustRun(t, w, to, begin, from)
			if n := mustRun(t, w, to, begin, from, to); n > 0 {
				t.Errorf("the first run changed %d steps the second time", n)
			}
			wantNothingToApply(t, w, to)
			mustRun(t, w, to, finish, to)
			wantNothingToApply(t, w, to)
			if wrong := notMoved(w, from, to, true); wrong != "" {
				t.Fatal(wrong)
			}
			from = to
		}
	})
}

func TestTheDataPathIsProvenWithTheNewPods(t *testing.T) {
	installed(t, dedicated, func(t *testing.T, w *sim.World) {
		var mu sync.Mutex
		var rolling, begun []string
		control := w.API.React
		w.API.React = func(verb, resource, namespace, name string) {
			control(verb, resource, namespace, name)
			if resource != "daemonsets" || verb == "DELETE" {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if len(rolling) > 0 {
				t.Errorf("%s of DaemonSet %s/%s while %q rolls out", verb, namespace, name, rolling)
			}
			if begun = append(begun, verb); verb == "POST" { // the proof's pods
				return
			}
			observe := func(generation int) {
				set := w.API.Get(resource, namespace, name)
				set["metadata"].(kubeapi.Object)["generation"], set["status"] = 2, kubeapi.Object{"observedGeneration": generation}
				w.API.Set(resource, namespace, name, set)
			}
			rolling = append(rolling, name)
			observe(1)
			time.AfterFunc(time.Minute, func() {
				mu.Lock()
				defer mu.Unlock()
				rolling = rolling[1:]
				observe(2)
			})
		}
		mustRun(t, w, otherVIP, begin, dedicated)
		if want := []string{"PATCH", "PATCH", "POST"}; !slices.Equal(begun, want) {
			t.Errorf("writes of DaemonSets: %q, want %q: flannel, the firewall, and the proof", begun, want)
		}
	})
}

func TestTheRunWaitsAWhileForItsProofToVanish(t *testing.T) {
	for lasts, awaited := range map[time.Duration]bool{20 * time.Second: true, time.Hour: false} {
		installed(t, dedicated, func(t *testing.T, w *sim.World) {
			var proof atomic.Pointer[string]
			control := w.API.React
			w.API.React = func(verb, resource, namespace, name string) {
				control(verb, resource, namespace, name)
				if verb != "POST" || resource != "daemonsets" {
					return
				}
				proof.Store(&namespace)
				o := w.API.Get("namespaces", "", namespace)
				o["metadata"].(kubeapi.Object)["finalizers"] = []string{"kubernetes"}
				w.API.Set("namespaces", "", namespace, o)
				time.AfterFunc(lasts, func() { w.API.Remove("namespaces", "", namespace) })
			}
			mustRun(t, w, otherVIP, begin, dedicated)
			if gone := w.API.Get("namespaces", "", *proof.Load()) == nil; gone != awaited {
				t.Errorf("a namespace that lasts %s is gone at the end: %t", lasts, gone)
			}
		})
	}
}

func TestTheOldIPv6VIPWorksUntilFinish(t *testing.T) {
	with := func(c *inventory.Cluster, vip string) *inventory.Cluster {
		both := *c
		both.Spec.LoadBalancer.IPv6VIP, both.Spec.Hosts = vip, slices.Clone(c.Spec.Hosts)
		for i, h := range both.Spec.Hosts {
			if strings.HasPrefix(h.Name, "lb-") {
				both.Spec.Hosts[i].IPv6Address = fmt.Sprint("2001:db8::", i+1)
			}
		}
		return &both
	}
	const old, next = "2001:db8::100", "2001:db8::101"
	for name, to := range map[string]*inventory.Cluster{"only it changes": with(dedicated, next), "both change": with(otherVIP, next), "it goes with the VIP": otherVIP, "local": local} {
		t.Run(name, func(t *testing.T) {
			installed(t, with(otherVIP, ""), func(t *testing.T, w *sim.World) {
				second := at(inventory.BalancerDedicated, old, 6443)
				mustRun(t, w, with(dedicated, old), begin, otherVIP)
				mustRun(t, w, with(dedicated, old), finish, dedicated, second)
				mustRun(t, w, to, begin, dedicated, second)
				wantNothingToApply(t, w, to)
				served := []*inventory.Cluster{to}
				if to.Spec.LoadBalancer.IPv6VIP != "" {
					served = append(served, at(inventory.BalancerDedicated, next, 6443))
				}
				mustRun(t, w, to, finish, served...)
				wantNothingToApply(t, w, to)
				if wrong := notMoved(w, second, to, true); wrong != "" {
					t.Error(wrong)
				}
			})
		})
	}
}

func TestMigrateEndpointStoppedAnywhere(t *testing.T) {
	dir := scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, dedicated, dedicated)
	for name, to := range map[string]*inventory.Cluster{"another VIP": otherVIP, "local": local} {
		var moved *sim.State
		installed(t, dedicated, func(t *testing.T, w *sim.World) {
			mustRun(t, w, to, begin)
			moved = w.Keep()
		})
		for _, step := range []struct {
			endpoint.Options
			start  *sim.State
			served *inventory.Cluster
		}{{begin, start, dedicated}, {finish, moved, to}} {
			t.Run(fmt.Sprintf("%s, finish %t", name, step.Finish), scenario.Workflow{
				Name: "migrate endpoint", Cluster: to, Start: step.start, About: scenario.NotTheLock,
				Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
					_, err := run(ctx, w, to, dir, step.Options, cut, step.served)
					return err
				},
				Wrong: func(w *sim.World) string { return scenario.Unfinished(w, to) + notMoved(w, dedicated, to, step.Finish) },
			}.Everywhere)
		}
	}
}

func wantRefusal(t *testing.T, err error, texts ...string) {
	t.Helper()
	if _, is := errors.AsType[*failure.ConflictError](err); !is || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(err.Error(), text) }) {
		t.Errorf("got %v, want a refusal with %q", err, texts)
	}
}

func TestRefusalsAndTheWayBack(t *testing.T) {
	dir := scenario.BaseDirs(t)[0]
	installed(t, dedicated, func(t *testing.T, w *sim.World) {
		try := func(c *inventory.Cluster, o endpoint.Options) error {
			_, err := run(t.Context(), w, c, dir, o, nil, dedicated)
			return err
		}
		apply := func(c *inventory.Cluster) error {
			_, err := scenario.ApplyChanges(t.Context(), w, c, dir)
			return err
		}
		wantRefusal(t, try(otherVIP, finish), "none has begun")
		wantRefusal(t, apply(otherVIP), "ha-install migrate endpoint")
		wantRefusal(t, apply(local), "ha-install migrate endpoint")
		wantRefusal(t, try(inventory.WithoutHost(local, "w-1"), begin), "w-1", "would get no balancer")

		mustRun(t, w, inventory.WithoutHost(otherVIP, "w-1"), begin, dedicated)
		wantRefusal(t, try(inventory.WithoutHost(otherVIP, "w-1"), finish), "Nodes that the inventory lacks", "w-1")
		wantRefusal(t, try(otherVIP, finish), "kubeconfigs on w-1")
		mustRun(t, w, otherVIP, begin, dedicated)
		wantRefusal(t, apply(dedicated), "is being changed", "To go back")
		wantRefusal(t, try(local, begin), "is being changed")

		w.Host("lb-1").Connections = "0 0 198.51.100.100:6443 203.0.113.7:50000 users:((\"haproxy\",pid=7,fd=9))\n"
		w.API.Set("pods", "ci", "runner", corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Args: []string{"--server=https://198.51.100.100:6443"}}}}})
		wantRefusal(t, try(otherVIP, finish), "connected now: 203.0.113.7", "ci/runner", "--ignore-old-clients")

		mustRun(t, w, dedicated, begin, dedicated, otherVIP)
		mustRun(t, w, dedicated, finish, dedicated)
		if wrong := notMoved(w, otherVIP, dedicated, true); wrong != "" {
			t.Error(wrong)
		}
		wantNothingToApply(t, w, dedicated)
	})
}

func TestResetBetweenTheRunsStopsBothBalancers(t *testing.T) {
	installed(t, local, func(t *testing.T, w *sim.World) {
		mustRun(t, w, dedicated, begin, local)
		w.Endpoints = nil
		w.MayLoseQuorum = true
		if err := scenario.ResetAll(t.Context(), w, dedicated, nil); err != nil {
			t.Fatal(err)
		}
		if wrong := scenario.NotReset(w, dedicated); wrong != "" {
			t.Error(wrong)
		}
	})
}
