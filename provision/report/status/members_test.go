package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestMembersReport(t *testing.T) {
	v := quorum.Verdict{State: quorum.Degraded, LeaderName: "a", Members: []quorum.Member{
		{ID: 1, Name: "a", Host: "a", RaftIndex: 100, AppliedIndex: 100, Version: "3.6.8"},
		{ID: 2, Name: "b", Host: "b", RaftIndex: 100, AppliedIndex: 93, Version: "3.6.8"},
		{ID: 3, Name: "c", Host: "c"},
		{ID: 4, Name: "gone", Ghost: true, RaftIndex: 90, AppliedIndex: 90, Version: "3.6.7"},
	}, Alarms: []quorum.Alarm{{Member: 2, Kind: "NOSPACE"}, {Member: 5, Kind: "CORRUPT"}}}
	all := membersReport(v)
	var got []string
	for _, m := range all.Members {
		got = append(got, fmt.Sprint(m.Name, "/", m.Host, " ", m.Behind, " ", m.Alarms))
	}
	if want := "a/a 0 [], b/b 7 [NOSPACE], c/c 0 [], gone/ 10 []"; strings.Join(got, ", ") != want {
		t.Errorf("%q, want %q", got, want)
	}
	if a := all.Alarms; len(a) != 2 || a[0].Host != "b" || !strings.Contains(a[0].Remedy, "etcd alarms disarm") || a[1].Host != "" || !strings.Contains(a[1].Remedy, "replace") {
		t.Errorf("%+v", a)
	}
}
