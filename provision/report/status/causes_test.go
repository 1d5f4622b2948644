package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/reach"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// down takes a component of a host down. With a kind it crashes; without one it is silent.
func down(host int, c diagnose.Component, kind diagnose.Kind) func(*Status) {
	return func(st *Status) {
		h := &st.Hosts[host-1]
		h.Logs.Findings = append(h.Logs.Findings, diagnose.Finding{Host: h.Name, Component: c, Installed: true, Crashing: kind != "", Kind: kind})
		switch c {
		case diagnose.Etcd:
			st.Quorum.Members[host-1].Healthy, st.Quorum.Members[host-1].State = false, quorum.MemberDead
			if h.APIServer = "refused"; st.Quorum.State == quorum.Pass {
				st.Quorum.State = quorum.Degraded
			} else {
				st.Quorum.State = quorum.NoQuorum
			}
		case diagnose.APIServer:
			h.APIServer = "refused"
		case diagnose.Scheduler:
			h.Scheduler = "refused"
		case diagnose.Kubelet:
			h.Kubelet = "refused"
		case diagnose.Containerd:
			h.Containerd = facts.NotActive
		}
	}
}

func TestTheFirstCause(t *testing.T) {
	type faults = []func(*Status)
	const worker = 4
	full := func(st *Status) { st.Hosts[1].Disks = []facts.Disk{{Path: "/var/lib/etcd", Used: 0.5, InodesUsed: 1}} }
	editedRuntime := func(kubeletDown bool) func(*Status) {
		return func(st *Status) {
			file := declared.Item{Kind: declared.FileKind, Name: templates.ContainerdConfigPath}
			st.Hosts[worker-1].Containerd = facts.OK
			st.Hosts[worker-1].Gaps = []declared.Gap{{Item: file, Edited: true, Dormant: kubeletDown}}
		}
	}
	for _, row := range []struct {
		says   string
		faults faults
		want   string // kind, host, where, command
		count  int
	}{
		{"a member that went back in time is replaced", faults{down(3, diagnose.Etcd, diagnose.LogOutOfRange), down(3, diagnose.APIServer, diagnose.Dependency)},
			"log-out-of-range cp-3: run ha-install replace 'my prod.yaml' cp-3", 1},
		{"two damaged members need recover", faults{down(2, diagnose.Etcd, diagnose.DamagedData), down(3, diagnose.Etcd, diagnose.DamagedData), func(st *Status) { st.Hosts[0].APIServer = "not ready" }},
			"damaged-database cp-2: run ha-install recover 'my prod.yaml'", 2},
		{"a reinstalled member is replaced, not joined", faults{down(2, diagnose.Etcd, ""), func(st *Status) { st.Hosts[1].PEM = map[string][]byte{} }},
			"data-missing cp-2: run ha-install replace 'my prod.yaml' cp-2", 1},
		{"a full disk is never a reason to replace", faults{down(2, diagnose.Etcd, diagnose.DiskFull), full},
			"disk-full cp-2: see on cp-2 du -x --inodes /var/lib/etcd | sort -n | tail", 1},
		{"it also explains unknown words", faults{down(2, diagnose.Etcd, diagnose.Unknown), full}, "disk-full cp-2: see on cp-2 du", 1},
		{"a kubelet without its runtime is not blamed", faults{down(worker, diagnose.Containerd, ""), down(worker, diagnose.Kubelet, diagnose.Dependency)},
			"stopped w-1: run on w-1 systemctl enable --now containerd", 1},
		{"nor is a pod without its kubelet", faults{down(1, diagnose.Kubelet, ""), down(1, diagnose.Scheduler, diagnose.Unknown)},
			"stopped cp-1: run on cp-1 systemctl enable --now kubelet", 1},
		{"a bad flag is written again", faults{down(2, diagnose.APIServer, diagnose.BadConfig)}, "bad-configuration cp-2: run ha-install upgrade", 1},
		{"but not while another master is down", faults{down(2, diagnose.APIServer, diagnose.BadConfig), down(3, diagnose.APIServer, diagnose.BadConfig)},
			"bad-configuration cp-2: see on cp-2 ls", 2},
		{"what is known stands before what is not", faults{down(1, diagnose.Scheduler, diagnose.Unknown), down(worker, diagnose.Kubelet, diagnose.Swap)}, "swap w-1: run on w-1 swapoff -a", 2},
		{"an expired certificate stands before what it breaks", faults{down(2, diagnose.APIServer, diagnose.CertificateExpired), func(st *Status) {
			st.Hosts[1].Expires = &facts.Expiry{File: "/pki/apiserver.crt", NotAfter: statusTime.Add(-time.Hour)}
		}}, "certificate-expired cp-2: run ha-install certs renew 'my prod.yaml'", 1},
		{"a worker that another CA left behind", faults{down(worker, diagnose.Kubelet, diagnose.CertificateForeign)}, "certificate-foreign w-1: run ha-install apply", 1},
		{"a run may have stopped the kubelet", faults{down(1, diagnose.Kubelet, ""), func(st *Status) { st.Running = []facts.Running{{Holder: host.Holder{Command: "upgrade"}}} }},
			"operation-running : see ha-install history", 2},
		{"so may an interrupted restore", faults{down(1, diagnose.Kubelet, ""), func(st *Status) {
			note := gatekeeper.Host{Note: &state.RestoreNote{Verb: "restore", From: "a, INVENTORY/b"}}
			st.details.Found = gatekeeper.Find(clusters.Prod(), gatekeeper.Reading{Hosts: map[string]gatekeeper.Host{"cp-1": note}})
		}},
			"operation-unfinished : run ha-install restore 'my prod.yaml' --from 'a, INVENTORY/b'", 2},
		{"a host that is off is not replaced on a guess", faults{func(st *Status) { st.Hosts[1].SSH = "timeout" }}, "host-unreachable cp-2: see ha-install preflight", 1},
		{"Nodes that are not ready do not hide the endpoint", faults{func(st *Status) {
			st.Endpoint.Err, st.Hosts[worker-1].Kubelet, st.Hosts[worker-1].Node = "refused", facts.OK, "not ready: no status"
		}}, "endpoint : see ha-install preflight", 2},
		{"members that all run, but have no leader", faults{func(st *Status) {
			st.Quorum.State = quorum.NoQuorum
			for i := range st.Quorum.Members {
				st.Quorum.Members[i].Healthy, st.Quorum.Members[i].State = false, quorum.MemberIsolated
			}
		}}, "network : see ha-install preflight", 1},
		{"members that missed a recovery", faults{func(st *Status) {
			st.Quorum.State, st.Hosts[0].Files.Note = quorum.Split, &state.RestoreNote{Verb: "recover", Done: true}
		}}, "split : run ha-install recover 'my prod.yaml'", 1},
		{"the VIP without the ipv6VIP", faults{func(st *Status) { st.Hosts[1].HoldsVIP, st.Hosts[1].HoldsIPv6VIP = true, new(false) }}, "ipv6-vip cp-2: run ha-install apply", 1},
		{"the ipv6VIP without the VIP", faults{func(st *Status) { st.Hosts[1].HoldsIPv6VIP = new(true) }}, "ipv6-vip cp-2: see on cp-2 ip -6 address", 1},
		{"a limit that is too low is written again", faults{down(2, diagnose.APIServer, diagnose.OutOfMemory), func(st *Status) {
			st.Hosts[1].MemoryLimits = map[string]int64{"kube-apiserver": 80 << 20}
			st.Hosts[1].Memory.Available = 1 << 30
		}}, "out-of-memory cp-2: run ha-install upgrade", 1},
		{"a host without memory needs more", faults{down(2, diagnose.APIServer, diagnose.OutOfMemory)}, "out-of-memory cp-2: see on cp-2 ps", 1},
		{"an edited manifest explains unknown words", faults{down(2, diagnose.Scheduler, diagnose.Unknown), func(st *Status) {
			st.Hosts[1].Edits = []drift.Finding{{Where: drift.ManifestOf("kube-scheduler")}}
		}}, "file-changed cp-2: run ha-install upgrade", 1},
		{"an edited runtime explains a kubelet that cannot start", faults{down(worker, diagnose.Kubelet, diagnose.Dependency), editedRuntime(true)},
			"file-changed w-1: run ha-install apply", 1},
		{"but not a Node that is merely not heard", faults{editedRuntime(false), func(st *Status) {
			st.Endpoint.Err, st.Hosts[worker-1].Kubelet, st.Hosts[worker-1].Node = "refused", facts.OK, "not ready: no status"
			st.Hosts[worker-1].Logs.Findings = []diagnose.Finding{{Component: diagnose.Kubelet, Installed: true, Running: true}}
		}}, "endpoint : see ha-install preflight", 2},
		{"a clock", faults{func(st *Status) { st.Hosts[1].Clock.Offset = 2 * 3600e9 }}, "clock cp-2: run on cp-2 timedatectl set-ntp true", 1},
		{"a read-only disk", faults{func(st *Status) { st.Hosts[1].Disks = []facts.Disk{{Path: "/var/lib/etcd", ReadOnly: true}} }}, "disk-read-only cp-2: see on cp-2 journalctl", 1},
		{"a check that timed out", faults{func(st *Status) { st.Hosts[1].Unchecked, st.Hosts[1].Late = []string{"its static pods"}, true }}, "unchecked : see ha-install status --timeout", 1},
	} {
		st := healthyStatus(func(st *Status) {
			for _, h := range st.Hosts {
				st.Quorum.Members = append(st.Quorum.Members, quorum.Member{ID: 7, Name: h.Name, Host: h.Name, Role: quorum.Voter, Healthy: true})
			}
			st.Hosts = append(st.Hosts, facts.Host{Name: "w-1", Role: inventory.RoleWorker, SSH: facts.OK})
			for _, fault := range row.faults {
				fault(st)
			}
		}).WithInventory("my prod.yaml")
		if len(st.Causes) != row.count || st.State == quorum.Pass {
			t.Errorf("%s: %s, %d causes, want %d: %+v", row.says, st.State, len(st.Causes), row.count, st.Causes)
			continue
		}
		c := st.Causes[0]
		got := c.Kind + " " + c.Host + ": " + map[bool]string{true: "run ", false: "see "}[c.Fixes]
		if c.RunOn != "" {
			got += "on " + c.RunOn + " "
		}
		if got += c.Command; !strings.HasPrefix(got, row.want) || !c.Fixes && c.Note == "" {
			t.Errorf("%s:\n got %s (%s)\nwant %s", row.says, got, c.Note, row.want)
		}
	}
}

func TestACacheThatHasLostEtcdBlamesNoObject(t *testing.T) {
	stuck := reach.Unreadable{Resource: "pods", Why: "its cache has stopped following etcd", Stuck: true}
	named := reach.Unreadable{Resource: "pods", Key: "/registry/pods/shop/web", Why: "corrupt object"}
	running := []facts.Running{{Holder: host.Holder{Command: "certs rotate-ca"}}}
	for says, row := range map[string]struct {
		found            reach.Unreadable
		running          []facts.Running
		healthy, isCause bool
	}{
		"at rest, a stuck cache is the cause": {stuck, nil, true, true},
		"a run may have restarted etcd":       {stuck, running, true, false},
		"the member is down":                  {stuck, nil, false, false},
		"a named object counts during a run":  {named, running, true, true},
	} {
		st := healthyStatus(func(st *Status) {
			st.Running = row.running
			st.Quorum.Members = []quorum.Member{{ID: 7, Name: "cp-1", Host: "cp-1", Role: quorum.Voter, Healthy: row.healthy}}
			st.details.Paths.Servers = map[string]facts.Server{"cp-1": {Unreadable: []reach.Unreadable{row.found}}}
		})
		if got := slices.ContainsFunc(st.Causes, func(c Cause) bool { return c.Kind == "stored-unreadable" }); got != row.isCause {
			t.Errorf("%s: %+v", says, st.Causes)
		}
	}
}
