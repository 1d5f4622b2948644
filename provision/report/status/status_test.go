package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

var statusTime = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

func TestStatusProblems(t *testing.T) {
	st := Status{
		Hosts: []facts.Host{
			{Name: "cp-1", SSH: facts.OK, APIServer: facts.OK, Scheduler: facts.OK, Kubelet: facts.OK, Node: "Ready", Pods: map[string]string{"etcd": "ready", "kube-scheduler": "starting"}},
			{Name: "cp-2", SSH: "cp-2: connection timed out", Kubelet: "not asked"},
			{Name: "cp-3", SSH: facts.OK, APIServer: "not ready: etcd", ControllerManager: facts.OK, Scheduler: "refused", Kubelet: facts.OK, Node: "not ready: no network", Pods: map[string]string{"kube-scheduler": "not ready", "etcd": "CrashLoopBackOff"}},
			{Name: "lb-1", SSH: facts.OK, Units: map[string]string{"keepalived": "not active", "haproxy": facts.OK}, BackendErr: "no answer in time"},
			{Name: "w-1", SSH: facts.OK, Kubelet: facts.OK},
		},
		Endpoint: facts.Endpoint{Address: "198.51.100.100:6443", Err: "refused"},
	}
	st.Evaluate()
	want := []string{
		"cp-2: connection timed out", "cp-3: apiserver: not ready: etcd", "cp-3: scheduler: refused", "cp-3: node: not ready: no network", "cp-3: etcd: CrashLoopBackOff",
		"cp-3: kube-scheduler: not ready", "lb-1: keepalived: not active", "lb-1: cannot read haproxy's backend states: no answer in time", "endpoint 198.51.100.100:6443: refused",
	}
	if diff := cmp.Diff(want, st.Problems); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
	none := Status{}
	if none.Evaluate(); len(none.Problems) != 0 || len(none.Warnings) != 0 {
		t.Errorf("of nothing: %q, %q", none.Problems, none.Warnings)
	}
}

func TestStatusNamesBackendsThatAreNotServed(t *testing.T) {
	server := func(name string, state haproxy.State, check string) haproxy.Server {
		return haproxy.Server{Name: name, State: state, Check: check, For: units.Seconds(40 * time.Second)}
	}
	st := healthyStatus(func(st *Status) {
		st.Hosts = append(st.Hosts, facts.Host{Name: "lb-1", Role: inventory.RoleLoadBalancer, SSH: facts.OK, Units: map[string]string{"haproxy": facts.OK}, Backend: &haproxy.View{Servers: []haproxy.Server{
			server("cp-1", haproxy.Down, "L4CON: Connection refused"), server("cp-2", haproxy.Drained, "L7OK 200"), server("cp-9", haproxy.Up, "L7OK 200"),
		}}}, facts.Host{Name: "lb-2", Role: inventory.RoleLoadBalancer, SSH: facts.OK, Units: map[string]string{"haproxy": "not active"}, BackendErr: "no socket"})
	})
	bad := strings.Join(st.Problems, "\n")
	for _, want := range []string{"lb-1: backend cp-1 is DOWN for 40s (L4CON: Connection refused)", "lb-1: backend cp-2 is DRAINED for 40s", "lb-1: backend cp-3 is not configured", "lb-1: backend cp-9 is not a master in the inventory, and is UP for 40s", "lb-2: haproxy: not active"} {
		if !strings.Contains(bad, want) {
			t.Errorf("no problem says %q:\n%s", want, bad)
		}
	}
	if st.State != quorum.Degraded || len(st.Problems) != 5 {
		t.Errorf("%s, %d problems:\n%s", st.State, len(st.Problems), bad)
	}
}

// healthyStatus evaluates a healthy cluster of three masters, after applying sick if it is not nil.
func healthyStatus(sick func(*Status)) Status {
	st := Status{At: statusTime, Quorum: quorum.Verdict{State: quorum.Pass}}
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("cp-%d", i)
		st.Hosts = append(st.Hosts, facts.Host{Name: name, Role: inventory.RoleControlPlane, SSH: facts.OK, APIServer: facts.OK, Clock: &facts.Clock{Within: units.Seconds(10 * time.Millisecond)}})
		st.Endpoint.Backends = append(st.Endpoint.Backends, name)
	}
	st.Endpoint.Address = "vip:6443"
	if sick != nil {
		sick(&st)
	}
	st.Evaluate()
	return st
}

func TestEvaluate(t *testing.T) {
	expires := func(host int, in time.Duration) func(*Status) {
		return func(st *Status) {
			h := &st.Hosts[host-1]
			h.Certificates = []facts.Expiry{{File: "/pki/apiserver.crt", NotAfter: statusTime.Add(in)}, {File: "/pki/ca.crt", NotAfter: statusTime.AddDate(10, 0, 0)}}
			h.Expires = &h.Certificates[0]
		}
	}
	ahead := func(offsets ...time.Duration) func(*Status) {
		return func(st *Status) {
			for i, o := range offsets {
				st.Hosts[i].Clock.Offset = units.Seconds(o)
			}
		}
	}
	filled := func(used float64) func(*Status) {
		return func(st *Status) { st.Hosts[0].Disks = []facts.Disk{{Path: "/var/lib/etcd", Used: used}} }
	}
	for _, row := range []struct {
		name      string
		sick      func(*Status)
		state     quorum.State
		problem   string // the only one; "" for none
		warning   string
		crossings int
	}{
		{"all is fine", nil, quorum.Pass, "", "", 0},
		{"a certificate with 31 days left is fine", expires(2, 31*24*time.Hour), quorum.Pass, "", "", 0},
		{"one with 29 days left warns", expires(2, 29*24*time.Hour), quorum.Pass, "", "cp-2: certificate /pki/apiserver.crt expires at 2026-12-21 12:00:00", 1},
		{"one with 23 hours left is a problem", expires(2, 23*time.Hour), quorum.Degraded, "cp-2: certificate /pki/apiserver.crt expires at 2026-11-23 11:00:00", "", 1},
		{"an expired one is reported as expired", expires(2, -time.Hour), quorum.Degraded, "cp-2: certificate /pki/apiserver.crt expired at 2026-11-22 11:00:00: run ha-install certs renew INVENTORY", "", 1},
		{"a clock offset within the round trip's uncertainty is fine", func(st *Status) {
			st.Hosts[0].Clock = &facts.Clock{Offset: units.Seconds(600 * time.Millisecond), Within: units.Seconds(200 * time.Millisecond)}
		}, quorum.Pass, "", "", 0},
		{"two balancers hold the VIP", func(st *Status) {
			st.Hosts = append(st.Hosts, facts.Host{Name: "lb-1", SSH: facts.OK, HoldsVIP: true}, facts.Host{Name: "lb-2", SSH: facts.OK, HoldsVIP: true})
		}, quorum.Degraded, "lb-1 and lb-2 hold the VIP at once, because their keepalived instances cannot reach each other: let IP protocol 112 (VRRP) pass between them", "", 0},
		{"a clock off by a second warns", ahead(0, time.Second), quorum.Pass, "", "cp-2: its clock is +1.000 s from this machine's", 1},
		{"a clock behind warns too", ahead(0, 0, -2*time.Second), quorum.Pass, "", "cp-3: its clock is -2.000 s", 1},
		{"a clock off by two hours is a problem", ahead(0, 2*time.Hour), quorum.Degraded, "cp-2: its clock is +7200.000 s", "", 1},
		{"when all hosts agree, this machine's clock is the odd one", ahead(time.Hour, time.Hour, time.Hour), quorum.Pass, "", "set this machine's clock", 1},
		{"a file system 84 % full is fine", filled(0.84), quorum.Pass, "", "", 0},
		{"one 90 % full warns", filled(0.9), quorum.Pass, "", "cp-1: the file system of /var/lib/etcd is 90 % full", 1},
		{"one 96 % full is a problem", filled(0.96), quorum.Degraded, "cp-1: the file system of /var/lib/etcd is 96 % full", "", 1},
		{"a master that does not answer at the endpoint is a problem", func(st *Status) { st.Endpoint.Backends = []string{"cp-1", "cp-3"} }, quorum.Degraded, "endpoint vip:6443: 2 of 3 masters answer there: cp-1, cp-3", "", 0},
		{"a master that does not reach the endpoint is a problem: the balancer cannot hairpin", func(st *Status) {
			st.Endpoint.From = []facts.EndpointView{{Host: "cp-1", Backends: []string{"cp-2", "cp-3"}, Err: "no answer in time"}, {Host: "cp-2", Backends: st.Endpoint.Backends}}
		}, quorum.Degraded, "endpoint vip:6443 from cp-1: no answer in time", "", 0},
		{"a backend that one master did not reach warns", func(st *Status) {
			st.Endpoint.From = []facts.EndpointView{{Host: "cp-1", Backends: []string{"cp-2", "cp-3"}}, {Host: "cp-2", Backends: st.Endpoint.Backends}}
		}, quorum.Pass, "", "endpoint vip:6443 from cp-1: only cp-2, cp-3 answered", 0},
		{"an endpoint that the operator cannot reach only warns", func(st *Status) { st.Endpoint.Operator = &facts.EndpointView{Host: "operator", Err: "refused"} }, quorum.Pass, "", "endpoint vip:6443 from this machine: refused", 0},
		{"a problem beside PASS makes it DEGRADED", func(st *Status) { st.Hosts[2].Scheduler = "refused" }, quorum.Degraded, "cp-3: scheduler: refused", "", 0},
		{"a problem does not make NO QUORUM better", func(st *Status) { st.Quorum.State, st.Hosts[2].Scheduler = quorum.NoQuorum, "refused" }, quorum.NoQuorum, "cp-3: scheduler: refused", "", 0},
		{"an alarm shows its remedy", func(st *Status) {
			st.Quorum.State, st.Quorum.Alarms = quorum.Degraded, []quorum.Alarm{{Member: 0xabc, Kind: "NOSPACE"}}
		}, quorum.Degraded, "etcd: NOSPACE alarm of member abc: run ha-install etcd alarms disarm INVENTORY, which frees space first", "", 0},
		{"missing etcd data is a problem", func(st *Status) {
			st.Hosts[1].EtcdDataGone = true
			st.Quorum.State, st.Quorum.Members = quorum.Degraded, []quorum.Member{{Host: "cp-1"}, {Host: "cp-2"}}
		}, quorum.Degraded, "cp-2: its etcd data is missing from /var/lib/etcd: put it back, or run ha-install replace INVENTORY cp-2", "", 0},
		{"a healthy member without data yet is no problem", func(st *Status) {
			st.Hosts[1].EtcdDataGone = true
			st.Quorum.Members = []quorum.Member{{Host: "cp-2", Healthy: true}}
		}, quorum.Pass, "", "", 0},
		{"a ghost is a problem", func(st *Status) {
			st.Quorum.State, st.Quorum.Members = quorum.Degraded, []quorum.Member{{ID: 0xabc, Name: "old", Ghost: true, Role: quorum.Voter}}
		}, quorum.Degraded, "etcd member abc (old) is on no host of the inventory", "", 0},
	} {
		t.Run(row.name, func(t *testing.T) {
			st := healthyStatus(row.sick)
			one := func(kind, want string, got []string) {
				if want == "" && len(got) != 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
					t.Errorf("%s %q, want %q", kind, got, want)
				}
			}
			one("problems", row.problem, st.Problems)
			one("warnings", row.warning, st.Warnings)
			if st.State != row.state || len(st.Thresholds) != row.crossings {
				t.Errorf("%s, want %s; thresholds %v", st.State, row.state, st.Thresholds)
			}
		})
	}
}

func TestAnExpiringCertificateBlocksOperations(t *testing.T) {
	st := healthyStatus(func(st *Status) {
		st.Quorum.Numbers, st.Quorum.Proven = quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 3, CanLose: 1}, true
		st.Hosts[1].Certificates = []facts.Expiry{{File: "/pki/apiserver.crt", NotAfter: statusTime.Add(time.Hour)}}
		st.Hosts[1].Expires = &st.Hosts[1].Certificates[0]
	})
	for _, d := range st.Operations {
		if snapshot := d.Op.Kind == quorum.OpSnapshot; d.Allowed != snapshot {
			t.Errorf("%s: allowed %t: %s", d.Op, d.Allowed, d.Reason)
		}
	}
}

func TestChangesSinceTheRoundBefore(t *testing.T) {
	before := healthyStatus(func(st *Status) { st.Quorum.LeaderName, st.Quorum.Term = "cp-1", 7 })
	after := healthyStatus(func(st *Status) {
		st.Quorum.LeaderName, st.Quorum.Term = "cp-2", 8
		st.Hosts[0].SSH = "cp-1: no route to host"
		st.Hosts[1].BootID = "another"
	})
	want := []string{"status: PASS -> DEGRADED", "leader: cp-1 -> cp-2", "term: 7 -> 8", "cp-1 ssh: ok -> down", "cp-2 boot: - -> another"}
	var got []string
	for _, c := range after.Since(before) {
		got = append(got, c.String())
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
	if again := after.Since(after); len(again) != 0 {
		t.Errorf("since itself: %v", again)
	}
	after.Hosts[0].SSH = "cp-1: another text for the same"
	if again := after.Since(healthyStatus(func(st *Status) { *st = after; st.Hosts[0].SSH = "cp-1: no route to host" })); len(again) != 0 {
		t.Errorf("another text: %v", again)
	}
}
