package status

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/versions"
)

// versionsOf is three masters and a worker, each "API server / kubelet program /
// kubelet of its Node": "v1.35.4/v1.35.4/v1.35.4"; one version stands for all
// three, "" was not reached. The bundle brings v1.36.3.
func versionsOf(of ...string) Versions {
	v := Versions{Offer: VersionTarget{Kubernetes: "v1.36.3", Bundle: true}, Hosts: []HostVersions{{Name: "lb-1", Role: inventory.RoleLoadBalancer, SSH: "down"}}}
	for i, name := range []string{"cp-1", "cp-2", "cp-3", "w-1"} {
		h := HostVersions{Name: name, Role: inventory.RoleControlPlane, SSH: facts.OK}
		if i == 3 {
			h.Role = inventory.RoleWorker
		}
		texts := strings.Split(of[i], "/")
		if of[i] == "" {
			h.SSH = name + ": no SSH connection"
			texts = []string{"", "", ""}
		}
		if len(texts) == 1 {
			texts = []string{texts[0], texts[0], texts[0]}
		}
		h.Pods, h.Programs, h.Node = map[string]string{}, map[string]string{}, texts[2]
		if texts[1] != "" {
			h.Programs["kubelet"] = texts[1]
		}
		if i < 3 && texts[0] != "" {
			for _, c := range versions.Components {
				h.Pods[c] = texts[0]
			}
			h.Pods["etcd"] = "3.6.8-0"
		}
		v.Hosts = append(v.Hosts, h)
	}
	return v
}

func TestVersionsConclude(t *testing.T) {
	const old, now = "v1.35.4", "v1.36.3"
	for _, row := range []struct {
		name    string
		of      []string
		change  func(*Versions)
		state   VersionState
		next    string
		summary string
	}{
		{"everything is at the target version", []string{now, now, now, now}, nil, VersionsCurrent, "",
			"v1.36.3 on cp-1, cp-2, cp-3, w-1, and the bundle brings v1.36.3: nothing to upgrade"},
		{"an upgrade is due", []string{old, old, old, old}, nil, VersionsDue, "upgrade",
			"v1.35.4 on cp-1, cp-2, cp-3, w-1; the bundle brings v1.36.3"},
		{"software is found installed", []string{old, old, old, old}, func(v *Versions) { v.Offer.Bundle = false }, VersionsDue, "upgrade",
			"v1.35.4 on cp-1, cp-2, cp-3, w-1; the inventory wants v1.36.3"},
		{"an upgrade was interrupted after the first master", []string{now, old, old, old}, nil, VersionsMixed, "upgrade",
			"v1.35.4 on cp-2, cp-3, w-1; v1.36.3 on cp-1: an upgrade to v1.36.3 was interrupted"},
		{"an upgrade was interrupted before the workers", []string{now, now, now, old}, nil, VersionsMixed, "upgrade",
			"v1.35.4 on w-1; v1.36.3 on cp-1, cp-2, cp-3: an upgrade to v1.36.3 was interrupted"},
		{"an upgrade was interrupted within a master", []string{now + "/" + now + "/" + old, old, old, old}, nil, VersionsMixed, "upgrade",
			"v1.35.4 on cp-1, cp-2, cp-3, w-1; v1.36.3 on cp-1: an upgrade to v1.36.3 was interrupted"},
		{"a worker stayed behind an earlier upgrade", []string{old, old, old, "v1.34.1"}, nil, VersionsDue, "upgrade",
			"v1.34.1 on w-1; v1.35.4 on cp-1, cp-2, cp-3; the bundle brings v1.36.3"},
		{"a scheduler of another version", []string{now, now, now, now}, func(v *Versions) { v.Hosts[2].Pods["kube-scheduler"] = old }, VersionsMixed, "upgrade",
			"v1.35.4 on cp-2; v1.36.3 on cp-1, cp-2, cp-3, w-1: an upgrade to v1.36.3 was interrupted"},
		{"another upgrade was interrupted", []string{"v1.35.6", old, old, old}, nil, VersionsRefused, "",
			"v1.35.4 on cp-2, cp-3, w-1; v1.35.6 on cp-1; the bundle brings v1.36.3, which is refused: the API servers run v1.35.4 and v1.35.6: an upgrade to v1.36.3 needs one version on all masters, unless it resumes an interrupted upgrade to v1.36.3"},
		{"the target is older", []string{"v1.37.0", "v1.37.0", "v1.37.0", "v1.37.0"}, nil, VersionsRefused, "",
			"v1.37.0 on cp-1, cp-2, cp-3, w-1; the bundle brings v1.36.3, which is refused: v1.36.3 cannot follow v1.37.0: Kubernetes and etcd cannot be downgraded: an older version may be unable to read the stored data"},
		{"a master was not reached", []string{now, now, "", now}, nil, VersionsUnknown, "",
			"v1.36.3 on cp-1, cp-2, w-1; the bundle brings v1.36.3; not seen: cp-3"},
		{"a master was not reached, and an upgrade is due", []string{old, old, "", old}, nil, VersionsDue, "upgrade",
			"v1.35.4 on cp-1, cp-2, w-1; the bundle brings v1.36.3; not seen: cp-3"},
		{"no host was reached", []string{"", "", "", ""}, nil, VersionsUnknown, "",
			"no control plane was seen; the bundle brings v1.36.3; not seen: cp-1, cp-2, cp-3, w-1"},
		{"bare hosts", []string{"//", "//", "//", "//"}, nil, VersionsNone, "apply",
			"there is no control plane on the hosts; the bundle brings v1.36.3"},
		{"software without a cluster", []string{"/" + now + "/", "/" + now + "/", "/" + now + "/", "/" + now + "/"}, nil, VersionsNone, "apply",
			"there is no control plane on the hosts; the bundle brings v1.36.3"},
		{"a manifest without a version", []string{now, now, "?/" + now + "/" + now, now}, nil, VersionsUnknown, "",
			`cp-3: kube-apiserver: "?" is not the version of a release, like v1.36.3; cp-3: kube-controller-manager: "?" is not the version of a release, like v1.36.3; cp-3: kube-scheduler: "?" is not the version of a release, like v1.36.3`},
		{"no API server says which kubelets run", []string{now + "/" + now + "/", now + "/" + now + "/", now + "/" + now + "/", now + "/" + now + "/"}, nil, VersionsCurrent, "",
			"v1.36.3 on cp-1, cp-2, cp-3, w-1, and the bundle brings v1.36.3: nothing to upgrade"},
	} {
		t.Run(row.name, func(t *testing.T) {
			v := versionsOf(row.of...)
			if row.change != nil {
				row.change(&v)
			}
			v.Conclude()
			if v.State != row.state || v.Next != row.next || v.Summary != row.summary || (len(v.Problems) > 0) != (row.state == VersionsRefused) {
				t.Errorf("%s, next %q: %s\n want %s, next %q: %s\nproblems %v", v.State, v.Next, v.Summary, row.state, row.next, row.summary, v.Problems)
			}
		})
	}
}

func TestVersionsNamesAnEtcdThatLosesData(t *testing.T) {
	for _, row := range []struct {
		source         versions.EtcdSource
		runs, bundled  string
		state          VersionState
		wantedInAdvice string
	}{
		{versions.EtcdByUpgrade, "3.6.17-0", "", VersionsDue, "to get 3.6.18, run"},
		{versions.EtcdByUpgrade, "3.6.18-0", "", VersionsCurrent, ""},
		{versions.EtcdByUpgrade, "3.8.0-0", "", VersionsCurrent, ""},
		{versions.EtcdByBundle, "3.7.3-0", "3.7.3-0", VersionsCurrent, "with a bundle that has 3.7.5 or later"},
		{versions.EtcdByBundle, "3.7.3-0", "3.7.5-0", VersionsDue, "to get 3.7.5, run"},
		{versions.EtcdByInventory, "3.5.24-0", "3.5.37-0", VersionsCurrent, "imageTag to 3.5.37-0"},
	} {
		v := versionsOf("v1.36.3", "v1.36.3", "v1.36.3", "v1.36.3")
		v.Offer.Pods = map[string]string{"etcd": row.bundled}
		for _, master := range v.Hosts[1:4] {
			master.Pods["etcd"] = row.runs
		}
		v.Conclude()
		v.judgeEtcd(row.source)
		said := strings.Join(v.Warnings, "\n")
		if v.State != row.state || (said == "") != (row.wantedInAdvice == "") || !strings.Contains(said, row.wantedInAdvice) {
			t.Errorf("%+v: %s, %q", row, v.State, said)
		}
		if due := v.State == VersionsDue; due != (v.Next == "upgrade") || due == strings.Contains(v.Summary, "nothing to upgrade") {
			t.Errorf("%+v: %s, next %q", row, v.Summary, v.Next)
		}
	}
}
