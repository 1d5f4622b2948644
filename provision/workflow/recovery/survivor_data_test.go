package recovery

import "testing"

func TestParseOfflineStatus(t *testing.T) {
	const told = `[{"Endpoint":"unix://client.sock:0","Status":{"header":{"cluster_id":6426217582821000192,"member_id":15073563080646858791,"revision":200,"raft_term":3},"version":"3.6.8","dbSize":53248,"leader":15073563080646858791}}]`
	got, err := parseOfflineStatus("cp-1", []byte(told))
	if want := (offlineSnapshot{host: "cp-1", revision: 200, cluster: 6426217582821000192, member: 15073563080646858791, version: "3.6.8"}); err != nil || got != want {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
	for _, text := range []string{"", "[]", `[{"Status":{"header":{"cluster_id":1}}}]`, `[{"Status":{"header":{"revision":7}}}]`, "Error: context deadline exceeded"} {
		if got, err := parseOfflineStatus("cp-1", []byte(text)); err == nil {
			t.Errorf("%q parsed as %+v", text, got)
		}
	}
}

func TestTheMostAdvancedSurvivor(t *testing.T) {
	read := func(name string, revision int64) offlineSnapshot {
		return offlineSnapshot{host: name, revision: revision}
	}
	answers := func(revision int64) recoveryMaster {
		return recoveryMaster{name: "x", data: true, answers: true, revision: revision}
	}
	for _, test := range []struct {
		says    string
		read    []offlineSnapshot
		masters []recoveryMaster
		want    string // "" for one that answers
	}{
		{says: "none was read", masters: []recoveryMaster{answers(7)}},
		{says: "one is left", read: []offlineSnapshot{read("a", 7)}, want: "a"},
		{says: "two offline snapshots", read: []offlineSnapshot{read("a", 7), read("b", 9)}, want: "b"},
		{says: "one that answers has more", read: []offlineSnapshot{read("a", 7)}, masters: []recoveryMaster{answers(9)}},
		{says: "one that answers has as much", read: []offlineSnapshot{read("a", 9)}, masters: []recoveryMaster{answers(9)}},
		{says: "one that answers has less", read: []offlineSnapshot{read("a", 9)}, masters: []recoveryMaster{answers(7)}, want: "a"},
		{says: "one that answers belongs to the old cluster", read: []offlineSnapshot{read("a", 7)}, masters: []recoveryMaster{{name: "x", answers: true, returned: true, revision: 9}}, want: "a"},
	} {
		rc := &recovery{offline: test.read, facts: recoverFacts{masters: test.masters}}
		got := ""
		if d := rc.bestOfflineSnapshot(); d != nil {
			got = d.host
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", test.says, got, test.want)
		}
	}
}
