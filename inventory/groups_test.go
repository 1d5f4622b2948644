package inventory

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const afterHosts = "  software:\n" // line 26 of base

const grouped = `    - name: w-[08:10]
      address: 192.0.2.[108:110]
      role: worker
      group: gpu
    - name: w-11
      address: 192.0.2.111
      role: worker
      group: gpu
      labels: {model: h100}
      taints: []
      kubeletArgs: [{name: v, value: "4"}]
      kubeletConfiguration: {systemReserved: {cpu: "2"}, maxPods: }
      ssh: {port: 22}
  groups:
    - name: gpu
      labels: {gpu: "true", model: a100}
      taints: [{key: gpu, effect: noschedule}]
      kubeletArgs: [{name: v, value: "2"}, {name: cloud-provider, value: external}]
      kubeletConfiguration: {maxPods: 60, systemReserved: {cpu: "1", memory: 1Gi}}
      ssh: {user: ubuntu, port: 2222}
  ssh: {user: debian, sudo: true}
  kubeadm:
    kubeletConfiguration: {maxPods: 200, podPidsLimit: 4096}
`

func jsonOf(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAHostOverridesItsGroup(t *testing.T) {
	c, _, err := Parse("f", []byte(edit(t, base, afterHosts, grouped+afterHosts)))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(HostNames(c.Workers()), " "); got != "w-08 w-09 w-10 w-11" {
		t.Fatalf("workers: %s", got)
	}
	member, own := c.Workers()[2], c.Workers()[3]
	for _, r := range []struct {
		got  any
		want string
	}{
		{[]string{member.Address, member.InternalAddress}, `["192.0.2.110","192.0.2.110"]`},
		{member.Labels, `{"gpu":"true","model":"a100"}`},
		{own.Labels, `{"gpu":"true","model":"h100"}`},
		{member.Taints, `[{"key":"gpu","effect":"NoSchedule"}]`},
		{own.Taints, `[]`},
		{own.KubeletArgs, `[{"name":"v","value":"4"},{"name":"cloud-provider","value":"external"}]`},
		{c.EffectiveSSH(member), `{"user":"ubuntu","port":2222,"agent":true,"sudo":true}`},
		{c.EffectiveSSH(own), `{"user":"ubuntu","port":22,"agent":true,"sudo":true}`},
		{c.For(own).Spec.Kubeadm.KubeletConfiguration, `{"maxPods":60,"podPidsLimit":4096,"systemReserved":{"cpu":"2","memory":"1Gi"}}`},
		{c.For(member).Spec.Kubeadm.KubeletConfiguration, `{"maxPods":60,"podPidsLimit":4096,"systemReserved":{"cpu":"1","memory":"1Gi"}}`},
		{c.For(c.ControlPlanes()[0]).Spec.Kubeadm.KubeletConfiguration, `{"maxPods":200,"podPidsLimit":4096}`},
		{len(c.NodeVariants()), `2`},
	} {
		if got := jsonOf(t, r.got); got != r.want {
			t.Errorf("got %s, want %s", got, r.want)
		}
	}
	for field, want := range map[string]string{
		"systemReserved.cpu":    "f:37:52: spec.hosts[6].kubeletConfiguration.systemReserved.cpu: wrong",
		"systemReserved.memory": "f:44:78: spec.groups[0].kubeletConfiguration.systemReserved.memory: wrong",
		"maxPods":               "f:44:39: spec.groups[0].kubeletConfiguration.maxPods: wrong",
		"podPidsLimit":          "f:48:56: spec.kubeadm.kubeletConfiguration.podPidsLimit: wrong",
	} {
		if got := c.For(own).Issue("spec.kubeadm.kubeletConfiguration."+field, "wrong", "").String(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestMistakesInGroupsAndRanges(t *testing.T) {
	for _, r := range []row{
		{name: "a group's mistake is reported once, at the group", old: "model: a100", with: "model: a 100",
			want: `f:41:36: spec.groups[0].labels.model: "a 100" is not a valid label value; want at most 63 of letters, digits, "-", "_", ".", beginning and ending with a letter or digit`},
		{name: "an unknown group", old: "group: gpu", with: "group: gpus",
			want: `f:29:14: spec.hosts[5].group: "gpus" is not known; did you mean gpu?`},
		{name: "two groups of one name", old: "  ssh: {user: debian", with: "    - name: gpu\n  ssh: {user: debian",
			want: `f:46:13: spec.groups[1].name: the same as spec.groups[0].name (line 40); every group needs its own`},
		{name: "a field of the installer", old: "maxPods: 60", with: "staticPodPath: /x",
			want: `f:44:45: spec.groups[0].kubeletConfiguration.staticPodPath: staticPodPath is set by the installer; ` + hintFixedPath},
		{name: "too few addresses", old: "108:110", with: "108:109",
			want: `f:27:16: spec.hosts[5].address: 2 for 3 names; want a range of the same length, such as 192.0.2.[101:140] for w-[01:40]`},
		{name: "a range beyond the limit", old: "[08:10]", with: "[1:1001]",
			want: `f:26:13: spec.hosts[5].name: the range has more than 1000 hosts; want one such as w-[01:40]`},
		{name: "an entry after a range keeps its place", old: "name: w-11", with: "name: w-09",
			want: `f:30:13: spec.hosts[6].name: the same as spec.hosts[5].name (line 26); every host needs its own`},
		{name: "a balancer takes only the group's login", old: "role: load-balancer", with: "role: load-balancer\n      group: gpu"},
	} {
		r.old, r.with = "", edit(t, edit(t, base, afterHosts, grouped+afterHosts), r.old, r.with)
		r.run(t)
	}
}

func TestHostsFromAnotherFile(t *testing.T) {
	listed := []ListedHost{
		{Host: Host{Name: "w-1", Address: "w-1.example.com", InternalAddress: "192.0.2.31", Role: RoleWorker, SSH: SSH{User: "ops"}}, Groups: []string{"gpu", "other"}, File: "hosts.ini", Line: 7},
		{Host: Host{Name: "w-2", Address: "192.0.2.32", Role: RoleWorker, Labels: map[string]string{"a": "listed", "b": "listed"}}, File: "hosts.ini", Line: 8},
	}
	text := edit(t, base, afterHosts, `    - {name: w-2, labels: {a: own}}
  hostsFrom: hosts.ini
  groups: [{name: gpu, labels: {gpu: "true"}, ssh: {user: ubuntu}}]
`+afterHosts)
	var failure error
	parse := func(text string) (*Cluster, string) {
		c, warnings, err := ParseWith("f", []byte(text), func(string) ([]ListedHost, error) { return listed, failure })
		return c, report(warnings, err)
	}
	c, problems := parse(text)
	if problems != "" {
		t.Fatal(problems)
	}
	if diff := cmp.Diff([]Host{
		{Name: "w-2", Address: "192.0.2.32", InternalAddress: "192.0.2.32", Role: RoleWorker, Labels: map[string]string{"a": "own", "b": "listed"}},
		{Name: "w-1", Address: "w-1.example.com", InternalAddress: "192.0.2.31", Role: RoleWorker, Group: "gpu", Labels: map[string]string{"gpu": "true"}, SSH: SSH{User: "ops"}},
	}, c.Workers()); diff != "" {
		t.Error(diff)
	}
	expect := func(text, want string) {
		t.Helper()
		if _, got := parse(text); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	expect(edit(t, text, "groups: [", "groups: [{name: other}, "),
		"hosts.ini:7:1: hosts.w-1.group: the host is in several of the inventory's groups: other, gpu; choose one with an entry in spec.hosts: {name: w-1, group: other}")
	expect(edit(t, text, "name: w-2", "name: w-3"), "f:26:7: spec.hosts[5].address: missing, and hosts.ini does not list this host; write its address and role, or delete the entry")
	listed[0].InternalAddress = "192.0.2.11"
	expect(text, "hosts.ini:7:1: hosts.w-1.internalAddress: the same as spec.hosts[0].internalAddress (line 11 of f); every host needs its own")
	failure = errors.New("no such file")
	expect(text, "f:27:14: spec.hostsFrom: no such file; a relative path starts at the inventory's directory")
}
