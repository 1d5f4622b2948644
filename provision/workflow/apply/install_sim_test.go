package apply_test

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
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestApplyJoinsWhatIsAddedToTheInventory(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	five := clusters.Prod()
	for i, role := range []inventory.Role{inventory.RoleControlPlane, inventory.RoleControlPlane, inventory.RoleWorker} {
		name := []string{"cp-4", "cp-5", "w-2"}[i]
		address := fmt.Sprintf("198.51.100.%d", 40+i)
		five.Spec.Hosts = append(five.Spec.Hosts, inventory.Host{Name: name, Address: address, InternalAddress: address, Role: role})
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, five)
		scenario.MustApply(t, w, three, dirs[0])
		ca := scenario.FingerprintOn(w.Host("cp-1"))
		scenario.MustApply(t, w, scenario.WithoutCA(five), dirs[1])
		want := []string{"cp-1 voter", "cp-2 voter", "cp-3 voter", "cp-4 voter", "cp-5 voter"}
		if diff := cmp.Diff(want, w.Votes()); diff != "" {
			t.Errorf("members (-want +got):\n%s", diff)
		}
		for _, name := range []string{"cp-4", "cp-5"} {
			if scenario.FingerprintOn(w.Host(name)) != ca {
				t.Errorf("%s does not have the cluster's CA set", name)
			}
		}
		if nodes := w.API.Names("nodes"); !slices.Contains(nodes, "/w-2") {
			t.Errorf("nodes: %q", nodes)
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}

// apply must report an unhealthy cluster, and must not touch its members or data.
func TestApplyRefuses(t *testing.T) {
	t.Parallel()
	rows := []struct {
		name   string
		change func(*sim.World, *inventory.Cluster)
		wait   time.Duration // how long apply may wait for recovery
		want   string
	}{
		{"a ghost voter", func(w *sim.World, _ *inventory.Cluster) { w.AddGhost("198.51.100.99") }, 20 * time.Second, "ghost voter"},
		{"a voter that lost its data", func(w *sim.World, _ *inventory.Cluster) {
			delete(w.Host("cp-3").Files, layout.EtcdMemberDir+"/id")
			w.Host("cp-3").Units["kubelet.service"].Active = false
		}, 3 * time.Second, ""},
		{"a master was reinstalled", func(w *sim.World, c *inventory.Cluster) { w.Wipe(c, "cp-2") }, 3 * time.Second, ""},
		{"the first master was reinstalled", func(w *sim.World, c *inventory.Cluster) { w.Wipe(c, "cp-1") }, 3 * time.Second, ""},
		{"all kubelets are stopped", func(w *sim.World, c *inventory.Cluster) {
			for _, ih := range c.ControlPlanes() {
				w.Host(ih.Name).Units["kubelet.service"].Active = false
			}
		}, 3 * time.Second, "there is no quorum"},
		{"two of three kubelets are stopped", func(w *sim.World, _ *inventory.Cluster) {
			w.Host("cp-1").Units["kubelet.service"].Active = false
			w.Host("cp-2").Units["kubelet.service"].Active = false
		}, 3 * time.Second, "there is no quorum"},
		{"one kubelet is stopped", func(w *sim.World, _ *inventory.Cluster) { w.Host("cp-3").Units["kubelet.service"].Active = false }, 3 * time.Second, ""},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			c, dirs := clusters.Prod(), scenario.BaseDirs(t)
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				scenario.MustApply(t, w, c, dirs[0])
				row.change(w, c)
				before, data := w.Votes(), dataOf(w, c)
				ctx, cancel := context.WithTimeout(context.Background(), row.wait)
				defer cancel()
				_, err := scenario.ApplyAll(ctx, w, scenario.WithoutCA(c), dirs[1], nil, nil)
				if err == nil || !strings.Contains(err.Error(), row.want) {
					t.Errorf("error %v, wanted %q", err, row.want)
				}
				if diff := cmp.Diff(before, w.Votes()); diff != "" {
					t.Errorf("the members changed (-before +after):\n%s", diff)
				}
				if diff := cmp.Diff(data, dataOf(w, c)); diff != "" {
					t.Errorf("a host's data changed (-before +after):\n%s", diff)
				}
				if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
					t.Errorf("%q", bad)
				}
			})
		})
	}
}

// dataOf is etcd's data and the CA sets, by host.
func dataOf(w *sim.World, c *inventory.Cluster) map[string]string {
	all := map[string]string{}
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if set := scenario.FingerprintOn(h); set != "" {
			all[ih.Name+" CA"] = set
		}
		for p, f := range h.Files {
			if strings.HasPrefix(p, layout.EtcdMemberDir) {
				all[ih.Name+" "+p] = string(f.Content)
			}
		}
	}
	if len(all) == 0 {
		return all
	}
	for name := range all { // a bare master gets the cluster's CA set: that is no loss
		if strings.HasSuffix(name, " CA") {
			all["CA"] = all[name]
			delete(all, name)
		}
	}
	return all
}

func TestFailedJoinRemovesItsLearner(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-2").StepFails = controlplane.StepStart + "-1"
		_, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, nil)
		var step *kubehost.StepError
		if !errors.As(err, &step) || step.Host != "cp-2" || !slices.Equal(step.Tail, []string{"it broke"}) {
			t.Errorf("error %v", err)
		}
		if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter"}) {
			t.Errorf("members %q: a learner is left", votes)
		}
		if !slices.Contains(w.Host("cp-2").Aside, kubehost.EtcdDir) {
			t.Errorf("moved aside on cp-2: %q", w.Host("cp-2").Aside)
		}
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[1])
		if votes := w.Votes(); len(votes) != 3 || votes[1] != "cp-2 voter" {
			t.Errorf("members %q", votes)
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}

// Fault 22: the kubelet of a joiner never starts.
func TestKubeletThatNeverStartsCostsOnlyItsOwnJoin(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-3").KubeletDies = 7
		_, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, nil)
		var dead *kubehost.KubeletError
		if !errors.As(err, &dead) || dead.Host != "cp-3" || dead.Deaths != 7 {
			t.Errorf("error %v", err)
		}
		if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-2 voter"}) {
			t.Errorf("members %q: want the earlier voters and no learner", votes)
		}
		w.Host("cp-3").KubeletDies = 0
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[1])
		if votes := w.Votes(); len(votes) != 3 || votes[2] != "cp-3 voter" {
			t.Errorf("members %q", votes)
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}

// Fault 20: no host may join while a component has no leader.
func TestNoHostJoinsWhileAComponentHasNoLeader(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	more := clusters.Prod()
	more.Spec.Hosts = append(more.Spec.Hosts, inventory.Host{Name: "w-2", Address: "198.51.100.42", InternalAddress: "198.51.100.42", Role: inventory.RoleWorker})
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, more)
		scenario.MustApply(t, w, c, dirs[0])
		lease := func(renewed string) {
			w.API.Set("leases", "kube-system", "kube-scheduler", kubeapi.Object{"spec": kubeapi.Object{"holderIdentity": "cp-1_x", "renewTime": renewed}})
		}
		before := len(w.Host("w-2").Files)
		for _, dead := range []time.Duration{7 * time.Second, 24 * time.Hour} { // the first still holds its lease
			lease(time.Now().Add(-dead).UTC().Format("2006-01-02T15:04:05.000000Z"))
			ctx, cancel := context.WithCancel(context.Background())
			_, err := scenario.ApplyAll(ctx, w, scenario.WithoutCA(more), dirs[1], nil, func(e phase.Event) {
				if e.Kind == phase.Waiting && strings.Contains(e.Message, "kube-scheduler: last leader cp-1") {
					cancel() // do not wait for the whole failover timeout
				}
			})
			cancel()
			var noLeader *gate.NoLeaderError
			if !errors.As(err, &noLeader) || !strings.Contains(err.Error(), "kube-scheduler: last leader cp-1") {
				t.Errorf("dead for %s: error %v", dead, err)
			}
			if now := len(w.Host("w-2").Files); now != before {
				t.Fatalf("dead for %s: w-2 had %d files, now %d: want it untouched", dead, before, now)
			}
		}
		lease("2999-01-01T00:00:00.000000Z")
		scenario.MustApply(t, w, scenario.WithoutCA(more), dirs[1])
	})
}

// A lease that is renewed between two probes is held, however old it is by the local clock.
func TestLeaderCheckToleratesClockSkew(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		k := &node.Kit{Session: session.Connect(w.Begin(t.Context(), nil), scenario.WithoutCA(c), dirs[0], w.Dial)}
		defer k.Close()
		renew := func(components ...string) {
			for _, component := range components {
				w.API.Set("leases", "kube-system", component, map[string]any{"spec": map[string]any{
					"holderIdentity": "cp-2_x", "renewTime": time.Now().Add(-time.Hour).UTC().Format("2006-01-02T15:04:05.000000Z07:00")}})
			}
		}
		const manager, scheduler = "kube-controller-manager", "kube-scheduler"
		led := gate.LeadersElected(k.Session)
		for _, row := range []struct {
			renewed []string
			want    string
		}{
			{[]string{manager, scheduler}, manager}, // the first probe
			{nil, manager},
			{[]string{manager}, scheduler},
			{[]string{manager, scheduler}, ""},
			{nil, manager},
		} {
			time.Sleep(time.Second)
			renew(row.renewed...)
			switch err := led.Run(t.Context()); {
			case err == nil && row.want != "", err != nil && (row.want == "" || !strings.Contains(err.Error(), row.want+": last leader cp-2")):
				t.Errorf("renewed %q: error %v, want one of %q", row.renewed, err, row.want)
			}
		}
	})
}

func TestInitThatFailsIsRunAgain(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-1").StepFails = "kubeadm-init-1"
		if _, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, nil); err == nil {
			t.Error("kubeadm init failed, apply did not")
		}
		ca := scenario.FingerprintOn(w.Host("cp-1"))
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[1])
		if scenario.FingerprintOn(w.Host("cp-3")) != ca || len(w.Votes()) != 3 {
			t.Errorf("members %q, the CA kept: %t", w.Votes(), scenario.FingerprintOn(w.Host("cp-3")) == ca)
		}
	})
}

func TestInstalledSoftwareIsChecked(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Software = inventory.Software{Source: inventory.SourceInstalled}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		has := []string{"kubeadm", "kubelet", "containerd", "ctr", "runc", "haproxy"}
		w.Script("node/missing_tools.sh", func(_ *sim.Host, args []string) ([]byte, error) {
			missing := slices.DeleteFunc(slices.Clone(args), func(tool string) bool { return slices.Contains(has, tool) })
			return []byte(strings.Join(missing, "\n")), nil
		})
		w.Script("node/tool_versions.sh", func(*sim.Host, []string) ([]byte, error) {
			return []byte(c.Spec.Kubernetes.Version + "\ncontainerd github.com/containerd/containerd/v2 v2.4.2 abc\n"), nil
		})
		k := &node.Kit{Session: session.Connect(w.Begin(context.Background(), nil), c, "", w.Dial)}
		defer k.Close()
		for _, row := range []struct{ host, want string }{{"cp-1", ""}, {"w-1", ""}, {"lb-1", "the host does not have keepalived"}, {"cp-1 that balances", "the host does not have keepalived"}} {
			name, balances, _ := strings.Cut(row.host, " ")
			ih, _ := c.HostByName(name)
			if k.Cluster = c; balances != "" {
				k.Cluster = clusters.BalancedOnMasters(c)
			}
			p := node.InstallSoftware(k, ih)
			done, err := p.Done(t.Context())
			if err != nil || done != (row.want == "") {
				t.Errorf("%s: done %t, %v", row.host, done, err)
			}
			if row.want == "" {
				continue
			}
			if err := p.Do(t.Context()); err == nil || !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: error %v, wanted %q", row.host, err, row.want)
			}
		}

		// preflight checks all hosts at once, except those that already run the cluster.
		k.Cluster = c
		w.Host("lb-2").Put(layout.MarkerFile, 0o644, `{"cluster":"prod","established":true}`)
		lacking := map[string]string{}
		for _, f := range node.RunPreflight(t.Context(), k.Session, nil, false, preflight.Options{}).Findings {
			if f.Check == preflight.CheckSoftware && f.Severity == preflight.Error {
				lacking[f.Host] = f.Seen
			}
		}
		if len(lacking) != 1 || !strings.Contains(lacking["lb-1"], "the host does not have keepalived") {
			t.Errorf("preflight: %q, want lb-1 alone", lacking)
		}
	})
}

func TestStatusOfARunningCluster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, dirs[0])
		take := func() status.Status {
			sess := session.ConnectAsync(w.Begin(context.Background(), nil), c, "", w.Dial)
			defer sess.Close()
			return status.Collect(context.Background(), sess)
		}
		st := take()
		if st.Quorum.State != quorum.Pass || st.State != quorum.Pass || len(st.Endpoint.Backends) != 3 || len(st.Problems) != 0 {
			t.Errorf("%s, backends %q, problems %q, warnings %q", st.Quorum.State, st.Endpoint.Backends, st.Problems, st.Warnings)
		}
		wantFacts(t, st)
		for _, call := range w.Trace() {
			if call.Writes {
				t.Errorf("status wrote: %+v", call)
			}
		}
		w.Host("cp-2").Units["kubelet.service"].Active = false
		w.Host("lb-1").Units["haproxy.service"].Active = false
		w.Host("cp-1").Clock, w.Host("cp-3").Clock = 3*time.Second+500*time.Millisecond, 2*time.Hour+500*time.Millisecond
		w.Host("cp-1").Filled = 29_000_000
		delete(w.Host("cp-3").Files, "/etc/kubernetes/manifests/kube-scheduler.yaml")
		before := st
		st = take()
		for _, want := range []string{"cp-2: kubelet: ", "lb-1: haproxy: not active", "cp-3: scheduler: ", "cp-3: its clock is +7200.", "cp-1: the file system of /var/lib/etcd is 98 % full", "lb-2: backend cp-2 is DOWN"} {
			if bad := strings.Join(st.Problems, "\n"); !strings.Contains(bad, want) {
				t.Errorf("no problem says %q:\n%s", want, bad)
			}
		}
		if warned := strings.Join(st.Warnings, "\n"); st.State != quorum.Degraded || !strings.Contains(warned, "cp-1: its clock is +3.") {
			t.Errorf("%s, warnings:\n%s", st.State, warned)
		}
		changes := fmt.Sprint(st.Since(before))
		for _, want := range []string{"cp-2 etcd: healthy -> dead", "cp-3 scheduler: ok -> down", "lb-2 backend cp-2: UP -> DOWN", "lb-1 haproxy: ok -> down", "quorum: PASS -> DEGRADED"} {
			if !strings.Contains(changes, want) {
				t.Errorf("the changes lack %q: %s", want, changes)
			}
		}
	})
}

// wantFacts checks that the status of a healthy cluster has every fact about its hosts.
func wantFacts(t *testing.T, st status.Status) {
	t.Helper()
	for _, h := range st.Hosts {
		if h.BootID != "boot-"+h.Name+".1000" || h.Uptime.Duration() != 4242170*time.Millisecond || h.Clock == nil || len(h.Disks) == 0 || h.Disks[0].Used != 0.25 {
			t.Errorf("%s: boot %q, up %s, clock %v, disks %v", h.Name, h.BootID, h.Uptime, h.Clock, h.Disks)
		}
		if h.Role == inventory.RoleLoadBalancer {
			if h.Backend == nil || len(h.Backend.Servers) != 3 || h.Backend.Servers[2].State != haproxy.Up {
				t.Errorf("%s: backend %+v, %s", h.Name, h.Backend, h.BackendErr)
			}
		}
		if h.Role != inventory.RoleControlPlane {
			continue
		}
		if h.ControllerManager != facts.OK || h.Scheduler != facts.OK || h.Kubelet != facts.OK || h.APIServer != facts.OK || len(h.Certificates) < 6 || h.Expires == nil || len(h.Disks) != 2 {
			t.Errorf("%+v", h)
		}
	}
	for _, v := range st.Endpoint.From {
		if len(v.Backends) != 3 || v.Err != "" {
			t.Errorf("the endpoint from %s: %q %s", v.Host, v.Backends, v.Err)
		}
	}
	for _, m := range st.Quorum.Members {
		if m.Inputs == nil || m.Inputs.First == nil || !m.Inputs.Linearizable.OK() || len(m.Inputs.Local) != 3 {
			t.Errorf("%s: inputs %+v", m.Name, m.Inputs)
		}
	}
	if len(st.Endpoint.From) != 3 || len(st.Operations) != 8 || !st.Operations[0].Allowed {
		t.Errorf("endpoint views %v, operations %v", st.Endpoint.From, st.Operations)
	}
}
