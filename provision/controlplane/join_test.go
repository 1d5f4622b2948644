package controlplane

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/quorum"
)

var actionNames = map[joinAction]string{
	joinFresh: "fresh", joinNothing: "nothing", joinRollBack: "roll back", joinPromote: "promote", joinFinish: "finish", joinRefuse: "refuse",
}

func TestJoinAction(t *testing.T) {
	voter := &quorum.Member{ID: 1, Role: quorum.Voter}
	learner := &quorum.Member{ID: 2, Role: quorum.Learner}
	unstarted := &quorum.Member{ID: 3, Role: quorum.Learner, Unnamed: true}
	rows := []struct {
		name string
		f    joinFacts
		want joinAction
	}{
		{"a bare host is joined", joinFacts{}, joinFresh},
		{"a bare host whose Node is still listed is joined", joinFacts{node: true}, joinFresh},
		{"a voter with its data and its mark is a master", joinFacts{member: voter, data: true, manifest: true, node: true}, joinNothing},
		{"a voter that was never marked is finished", joinFacts{member: voter, data: true, manifest: true}, joinFinish},
		{"a voter without its data is refused, whatever else is there", joinFacts{member: voter, manifest: true, node: true}, joinRefuse},
		{"a voter on a host that was wiped is refused", joinFacts{member: voter}, joinRefuse},
		{"a learner that runs gets its vote", joinFacts{member: learner, data: true, manifest: true}, joinPromote},
		{"a learner whose data is not there yet is rolled back", joinFacts{member: learner, manifest: true}, joinRollBack},
		{"a learner whose manifest was never written is rolled back", joinFacts{member: learner}, joinRollBack},
		{"a learner that never started is rolled back", joinFacts{member: unstarted, data: true, manifest: true}, joinRollBack},
		{"data of a member that was removed is rolled back", joinFacts{data: true, manifest: true}, joinRollBack},
		{"a manifest without data and member is rolled back", joinFacts{manifest: true}, joinRollBack},
		{"data without manifest and member is rolled back", joinFacts{data: true, node: true}, joinRollBack},
	}
	for _, row := range rows {
		if got := row.f.action(); got != row.want {
			t.Errorf("%s: %s, wanted %s", row.name, actionNames[got], actionNames[row.want])
		}
	}
}

func TestJoinActionIsSafeInEveryState(t *testing.T) {
	members := map[string]*quorum.Member{
		"no member": nil, "a voter": {ID: 1, Role: quorum.Voter}, "an unnamed voter": {ID: 1, Role: quorum.Voter, Unnamed: true},
		"a learner": {ID: 1, Role: quorum.Learner}, "an unnamed learner": {ID: 1, Role: quorum.Learner, Unnamed: true},
	}
	n := 0
	for name, member := range members {
		for bits := range 8 {
			f := joinFacts{member: member, data: bits&1 > 0, manifest: bits&2 > 0, node: bits&4 > 0}
			got, seen := f.action(), fmt.Sprintf("%s, data %t, manifest %t, node %t: %s", name, f.data, f.manifest, f.node, actionNames[f.action()])
			n++
			switch {
			case f.voter() && (got == joinRollBack || got == joinFresh):
				t.Errorf("%s: a vote would be thrown away", seen)
			case got == joinFresh && (f.data || f.manifest || member != nil):
				t.Errorf("%s: a member would be started over what is there", seen)
			case got == joinNothing && !(f.voter() && f.data && f.node):
				t.Errorf("%s: it is not a master yet", seen)
			case f.voter() && !f.data && got != joinRefuse:
				t.Errorf("%s: an empty member would rejoin under an old ID", seen)
			case got == joinPromote && (member == nil || member.Unnamed || !f.data):
				t.Errorf("%s: it does not run", seen)
			}
		}
	}
	if n != 40 {
		t.Errorf("%d cases", n)
	}
}

func TestRefusalNamesTheMember(t *testing.T) {
	text := joinFacts{member: &quorum.Member{ID: 0xa5d4976c00112233, Role: quorum.Voter}}.refusal("cp-3").Error()
	for _, part := range []string{"cp-3", "a5d4976c00112233", layout.EtcdMemberDir, "remove the member by its ID"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in %q", part, text)
		}
	}
}

func TestInitialCluster(t *testing.T) {
	ih := inventory.Host{Name: "cp-3", Address: "198.51.100.23", InternalAddress: "198.51.100.23"}
	member := func(id quorum.MemberID, name string, last int, role quorum.Role) quorum.Member {
		return quorum.Member{ID: id, Name: name, PeerURL: fmt.Sprintf("https://198.51.100.%d:2380", last), Role: role}
	}
	one, two := member(1, "cp-1", 21, quorum.Voter), member(2, "cp-2", 22, quorum.Voter)
	own := "cp-3=https://198.51.100.23:2380"
	both := "cp-1=https://198.51.100.21:2380,cp-2=https://198.51.100.22:2380," + own
	for _, row := range []struct {
		name    string
		members []quorum.Member
		want    string
	}{
		{"the voters and the newcomer", []quorum.Member{one, two}, both},
		{"the newcomer is listed already, without a name", []quorum.Member{one, two, member(3, "", 23, quorum.Learner)}, both},
		{"a host without a member is left out", []quorum.Member{one, two, member(0, "cp-9", 29, quorum.NoRole)}, both},
	} {
		if got := initialCluster(ih, row.members); got != row.want {
			t.Errorf("%s: %q, wanted %q", row.name, got, row.want)
		}
	}
}

func TestWithExistingState(t *testing.T) {
	const wanted = "- name: initial-cluster-state\n      value: existing\n"
	rows := []struct {
		name, document string
		changed        bool
		keeps          []string
	}{
		{"no etcd section", "clusterName: prod\n", true, []string{"clusterName: prod"}},
		{
			"an empty local etcd, as kubeadm writes it",
			"etcd:\n  local:\n    dataDir: /var/lib/etcd\n", true,
			[]string{"dataDir: /var/lib/etcd"},
		},
		{
			"other arguments stay",
			"etcd:\n  local:\n    extraArgs:\n    - name: quota-backend-bytes\n      value: \"8589934592\"\n",
			true, []string{"quota-backend-bytes", "8589934592"},
		},
		{
			"the flag with another value",
			"etcd:\n  local:\n    extraArgs:\n    - name: initial-cluster-state\n      value: new\n",
			true, nil,
		},
		{"fields of a later version stay", "somethingNew: {a: [1, 2]}\n", true, []string{"somethingNew"}},
		{"it is there already", "etcd:\n  local:\n    extraArgs:\n    - name: initial-cluster-state\n      value: existing\n", false, nil},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			out, changed, err := withExistingState([]byte(row.document))
			if err != nil || changed != row.changed {
				t.Fatalf("changed %t, %v", changed, err)
			}
			if !changed && string(out) != row.document {
				t.Errorf("it was rewritten:\n%s", out)
			}
			if strings.Count(string(out), "initial-cluster-state") != 1 || !strings.Contains(string(out), wanted) {
				t.Errorf("want the flag exactly once:\n%s", out)
			}
			for _, part := range row.keeps {
				if !strings.Contains(string(out), part) {
					t.Errorf("%q is lost:\n%s", part, out)
				}
			}
			if again, changed, err := withExistingState(out); changed || err != nil || string(again) != string(out) {
				t.Errorf("a second time: changed %t, %v", changed, err)
			}
		})
	}
	if _, _, err := withExistingState([]byte("a: [")); err == nil {
		t.Error("accepted invalid YAML")
	}
}

const etcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, annotations: {a: b}}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.8-0
    command: [etcd, --name=cp-1%s, --snapshot-count=10000]
`

func TestHardenedManifest(t *testing.T) {
	const itself = "--initial-cluster=cp-1=https://198.51.100.21:2380"
	rows := []struct {
		name, flags string
		changed     bool
		initial     string
	}{
		{"kubeadm init's, without the flag", ", " + itself, true, itself},
		{"with the state new", ", --initial-cluster-state=new, " + itself, true, itself},
		{"with the state existing", ", " + itself + ", --initial-cluster-state=existing", false, itself},
		{"a joined master's, which lists its peers", `, "--initial-cluster=cp-10=https://198.51.100.30:2380,cp-1=https://198.51.100.21:2380", --initial-cluster-state=existing`, true, itself},
		{"one that does not name itself", ", --initial-cluster=cp-2=https://198.51.100.22:2380, --initial-cluster-state=existing", false, "--initial-cluster=cp-2=https://198.51.100.22:2380"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			in := fmt.Appendf(nil, etcdPod, row.flags)
			out, changed, err := HardenedManifest(in)
			if err != nil || changed != row.changed {
				t.Fatalf("changed %t, %v", changed, err)
			}
			if !changed && string(out) != string(in) {
				t.Error("it was rewritten")
			}
			var pod struct {
				Metadata struct{ Annotations map[string]string }
				Spec     struct {
					HostNetwork bool
					Containers  []struct{ Command []string }
				}
			}
			if err := yaml.Unmarshal(out, &pod); err != nil {
				t.Fatal(err)
			}
			command := pod.Spec.Containers[0].Command
			slices.Sort(command)
			want := []string{"--initial-cluster-state=existing", row.initial, "--name=cp-1", "--snapshot-count=10000", "etcd"}
			if diff := cmp.Diff(want, command); diff != "" || !pod.Spec.HostNetwork || pod.Metadata.Annotations["a"] != "b" {
				t.Errorf("command (-want +got):\n%s\n%s", diff, out)
			}
			if _, changed, err := HardenedManifest(out); changed || err != nil {
				t.Errorf("a second time: changed %t, %v", changed, err)
			}
		})
	}
	for name, bad := range map[string]string{
		"no YAML": "a: [", "an unknown field": "apiVersion: v1\nkind: Pod\nspce: {}\n", "no container": "apiVersion: v1\nkind: Pod\n",
	} {
		if _, _, err := HardenedManifest([]byte(bad)); err == nil || !strings.Contains(err.Error(), layout.EtcdManifest) {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
