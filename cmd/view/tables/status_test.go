package tables

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/test/helper/golden"
)

var statusTime = time.Date(2026, 11, 22, 14, 0, 0, 0, time.Local)

func statusOfThree() status.Status {
	pods := map[string]string{"etcd": "ready", "kube-apiserver": "ready", "kube-controller-manager": "ready", "kube-scheduler": "ready"}
	expires := &facts.Expiry{File: "/etc/kubernetes/pki/apiserver.crt", NotAfter: statusTime.Add(364*24*time.Hour + time.Hour)}
	st := status.Status{
		Schema: status.Schema, Cluster: "prod", At: statusTime, Took: units.Seconds(412 * time.Millisecond), State: quorum.Pass,
		Quorum: quorum.Verdict{
			State: quorum.Pass, ClusterID: 0x14bfbf98aabbccdd, LeaderID: memberID(0), LeaderName: "cp-1", Term: 7, Version: "3.6.8", Proven: true,
			Numbers: quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 3, CanLose: 1},
		},
		Endpoint: facts.Endpoint{Address: "198.51.100.100:6443", Backends: []string{"cp-1", "cp-2", "cp-3"}, Via: "cp-1"},
		Leaders:  []facts.Leader{{Component: "kube-controller-manager", Node: "cp-2"}, {Component: "kube-scheduler", Node: "cp-1"}},
	}
	for i, name := range []string{"lb-1", "lb-2"} {
		st.Hosts = append(st.Hosts, facts.Host{Name: name, Role: inventory.RoleLoadBalancer, Balances: true, SSH: "ok", HoldsVIP: i == 0, Units: map[string]string{"haproxy": "ok", "keepalived": "ok"}, Backend: &haproxy.View{Version: "2.6.12", Servers: []haproxy.Server{
			{Name: "cp-1", State: haproxy.Up, Well: true, For: units.Seconds(76 * time.Hour)}, {Name: "cp-2", State: haproxy.Up, Well: true, For: units.Seconds(75 * time.Hour)}, {Name: "cp-3", State: haproxy.Up, Well: true, For: units.Seconds(90 * time.Second)}}}})
	}
	for i, name := range []string{"cp-1", "cp-2", "cp-3"} {
		st.Quorum.Members = append(st.Quorum.Members, quorum.Member{ID: memberID(i), Name: name, Role: quorum.Voter, State: quorum.MemberHealthy, Healthy: true, Leader: i == 0})
		st.Hosts = append(st.Hosts, facts.Host{Name: name, Role: inventory.RoleControlPlane, SSH: "ok", APIServer: "ok", ControllerManager: "ok", Scheduler: "ok", Kubelet: "ok", Node: "Ready", Version: "v1.36.3", Pods: pods, Expires: expires,
			Uptime: units.Seconds(76 * time.Hour), Clock: &facts.Clock{Within: units.Seconds(20 * time.Millisecond)}, Disks: []facts.Disk{{Path: "/", Used: 0.41}, {Path: "/var/lib/etcd", Used: 0.07}}})
	}
	st.Hosts = append(st.Hosts, facts.Host{Name: "w-1", Role: inventory.RoleWorker, SSH: "ok", Kubelet: "ok", Node: "Ready", Version: "v1.36.3"})
	st.Evaluate()
	return st
}

func memberID(i int) quorum.MemberID { return 0x1331223d9f0c5a11 + quorum.MemberID(i)<<56 }

// threeRounds are a healthy cluster, then two rounds with a scheduler down.
func threeRounds() []status.Status {
	rounds := []status.Status{statusOfThree(), statusOfThree(), statusOfThree()}
	for i := range rounds[1:] {
		st := &rounds[i+1]
		st.At = st.At.Add(time.Duration(i+1) * 2 * time.Second)
		st.Hosts[3].Scheduler = "connection refused"
		st.Leaders[1].Node = "cp-3"
		st.Evaluate()
	}
	return rounds
}

func TestRenderStatus(t *testing.T) {
	sick := statusOfThree()
	sick.State = quorum.Degraded
	sick.Quorum.State, sick.Quorum.Numbers = quorum.Degraded, quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 2}
	sick.Quorum.Members[2].State, sick.Quorum.Members[2].Healthy = quorum.MemberDead, false
	sick.Hosts[0].Backend.Servers[1].State, sick.Hosts[0].Backend.Servers[1].For = haproxy.Drained, units.Seconds(40*time.Second)
	sick.Hosts[0].Backend.Servers[2] = haproxy.Server{Name: "cp-3", State: haproxy.Down, For: units.Seconds(3 * time.Second), Check: "L4TOUT"}
	sick.Hosts[1].Backend, sick.Hosts[1].BackendErr = nil, "no such file"
	sick.Hosts[1].Units = map[string]string{"haproxy": "not active", "keepalived": "ok"}
	sick.Hosts[4] = facts.Host{Name: "cp-3", Role: inventory.RoleControlPlane, SSH: "cp-3: dial 198.51.100.23:22: connection timed out", Node: "not ready: Kubelet stopped posting node status", Version: "v1.36.3",
		Pods: map[string]string{"kube-controller-manager": "not ready", "kube-scheduler": "not ready"}}
	sick.Hosts[5].Kubelet = "kubelet: 500 Internal Server Error: PLEG is not healthy"
	sick.Endpoint = facts.Endpoint{Address: "198.51.100.100:6443", Via: "cp-1", Err: "connection refused"}
	sick.Leaders, sick.LeaderErr = nil, "no API server is ready: 2 errors occurred:\n\t* x\n\t* y"
	sick.Running = []facts.Running{{Holder: host.Holder{Operation: "20261122-135837-1a2b", Command: "ha-install apply prod.yaml", Operator: "ops@laptop", PID: 4711}, Hosts: []string{"cp-1", "cp-2"}, Age: units.Seconds(83 * time.Second)}}
	sick.Evaluate()
	for file, st := range map[string]status.Status{"status.txt": statusOfThree(), "status-sick.txt": sick} {
		var out bytes.Buffer
		if err := renderStatus(&out, st); err != nil {
			t.Fatal(err)
		}
		golden.Check(t, file, out.Bytes())
	}
}

func TestStatusAsJSON(t *testing.T) {
	var out bytes.Buffer
	st := statusOfThree()
	st.At = st.At.UTC()
	if err := NewStatusView(&out, true, false).Show(st); err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(out.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"schema", "cluster", "at", "tookSeconds", "state", "quorum", "operations", "endpoint", "hosts", "problems", "warnings", "thresholds"} {
		if got[field] == nil {
			t.Errorf("no field %s, or null:\n%s", field, out.String())
		}
	}
	if got["schema"] != 1.0 || got["tookSeconds"] != 0.412 {
		t.Errorf("schema %v, took %v", got["schema"], got["tookSeconds"])
	}
	if strings.Contains(out.String(), "Nanos") {
		t.Errorf("durations in nanoseconds:\n%s", out.String())
	}
}

func TestWatchInAPipeIsABlockARound(t *testing.T) {
	var out bytes.Buffer
	v := NewStatusView(&out, false, true)
	for _, st := range threeRounds() {
		if err := v.Show(st); err != nil {
			t.Fatal(err)
		}
	}
	golden.Check(t, "watch.txt", out.Bytes())
}

func TestWatchAsJSONIsALineARound(t *testing.T) {
	var out bytes.Buffer
	v := NewStatusView(&out, true, true)
	for _, st := range threeRounds() {
		if err := v.Show(st); err != nil {
			t.Fatal(err)
		}
	}
	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	if len(lines) != 3 {
		t.Fatalf("%d lines for three rounds:\n%s", len(lines), out.String())
	}
	var changes []int
	for _, l := range lines {
		var st status.Status
		if err := json.Unmarshal([]byte(l), &st); err != nil {
			t.Fatal(err)
		}
		changes = append(changes, len(st.Changes))
	}
	if changes[0] != 0 || changes[1] == 0 || changes[2] != 0 {
		t.Errorf("changes %v, want some in the second round only", changes)
	}
}

func TestWatchOnATerminalStaysInPlace(t *testing.T) {
	for name, height := range map[string]int{"a high terminal": 100, "a low one": 20, "one that does not say": 0} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			v := NewStatusView(&out, false, true)
			v.inPlace, v.size = true, func() (int, int) { return 90, height }
			for _, st := range threeRounds() {
				if err := v.Show(st); err != nil {
					t.Fatal(err)
				}
			}
			frames := strings.Split(out.String(), home)[1:]
			if len(frames) != 3 || strings.Count(out.String(), clearAll) != 1 {
				t.Fatalf("%d frames, cleared %d times", len(frames), strings.Count(out.String(), clearAll))
			}
			for _, f := range frames {
				if rows := strings.Count(f, "\n"); height > 0 && rows > height-1 {
					t.Errorf("%d rows on a terminal of %d", rows, height)
				}
				for _, l := range strings.Split(f, "\n") {
					if l = strings.NewReplacer(clearRight, "", clearBelow, "").Replace(l); len([]rune(l)) > 90 || strings.Contains(l, "\x1b") {
						t.Errorf("%d columns, or a control sequence: %q", len([]rune(l)), l)
					}
				}
			}
			// The change is still there a round later, and the verdict on top.
			if last := frames[2]; !strings.Contains(last, "cp-2 scheduler: ok -> down") || !strings.Contains(last, "MEMBER") || !strings.Contains(last, "round 3") {
				t.Errorf("the last frame:\n%s", last)
			}
		})
	}
}

func TestStatusShowsTheNewestScheduledBackup(t *testing.T) {
	every := judge.Backups{Every: units.Seconds(6 * time.Hour), Masters: []string{"cp-1", "cp-2"}}
	none, some, copied := every, every, every
	some.Newest, some.Age = &schedule.BackupRecord{Host: "cp-2", Path: "/b/lab/2026-11-23T06-00-00Z", Revision: 44}, units.Seconds(125*time.Minute)
	with := *some.Newest
	with.Copies = []schedule.Copy{{Place: "s3://b/p"}, {Place: "masters:///b/c on cp-3", Err: "no route"}}
	copied.Newest, copied.Age = &with, some.Age
	for want, b := range map[string]*judge.Backups{
		", revision 44\n  copied to s3://b/p\n  NOT at masters:///b/c on cp-3\n":                                        &copied,
		"\nbackups every 6h0m0s by cp-1, cp-2: none yet\n":                                                              &none,
		"\nbackups every 6h0m0s by cp-1, cp-2: the newest is 2h5m old, cp-2:/b/lab/2026-11-23T06-00-00Z, revision 44\n": &some,
	} {
		var out bytes.Buffer
		if err := renderStatus(&out, status.Status{Backups: b}); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%v: want %q in\n%s", err, want, out.String())
		}
	}
}
