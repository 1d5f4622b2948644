package controlplane

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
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
