package tables

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
)

func someMembers() status.EtcdMembers {
	return status.EtcdMembers{State: quorum.Degraded, Leader: "cp-1", Quorum: quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 2}, Members: []status.EtcdMember{
		{ID: 0xabc, Name: "cp-1", Host: "cp-1", PeerURL: "https://198.51.100.21:2380", Role: quorum.Voter, Leader: true, State: quorum.MemberHealthy, Version: "3.6.8", DBSize: 38_000_000, DBInUse: 12_000_000, DBQuota: 8 << 30},
		{ID: 0xdef, Name: "cp-2", Host: "cp-2", PeerURL: "https://198.51.100.22:2380", Role: quorum.Voter, State: quorum.MemberAlarm, Version: "3.6.8", DBSize: 9 << 30, Behind: 7, Alarms: []string{"NOSPACE"}, Why: "NOSPACE alarm"},
		{Name: "cp-3", Host: "cp-3", PeerURL: "https://198.51.100.23:2380", State: quorum.MemberAbsent, Why: "not in the member list"},
	}, Alarms: []status.EtcdAlarm{{Member: 0xdef, Host: "cp-2", Kind: "NOSPACE", Remedy: "make room"}}}
}

func TestRenderMembers(t *testing.T) {
	var out strings.Builder
	if err := RenderMembers(&out, someMembers()); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"cp-1 cp-1 abc https://198.51.100.21:2380 leader healthy 3.6.8 38 MB 12 MB 8.6 GB 0 -",
		"cp-2 cp-2 def https://198.51.100.22:2380 voter alarm 3.6.8 9.7 GB - - 7 NOSPACE",
		"cp-3 cp-3 - https://198.51.100.23:2380 - absent - - - - - -",
		"cp-3: not in the member list",
		"voters 3 quorum 2 healthy 2 can lose 0 DEGRADED leader cp-1",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in:\n%s", want, out.String())
		}
	}
}

func TestRenderAlarms(t *testing.T) {
	all := someMembers()
	unknown := status.EtcdMembers{State: quorum.Unknown}
	for name, row := range map[string]struct {
		all  status.EtcdMembers
		want string
	}{
		"one":       {all, "NOSPACE cp-2 def 9.7 GB - - make room"},
		"none":      {status.EtcdMembers{State: quorum.Pass}, "no alarm is raised (PASS)"},
		"not known": {unknown, "no alarm is known (UNKNOWN)"},
	} {
		var out strings.Builder
		if err := RenderAlarms(&out, row.all); err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), row.want) {
			t.Errorf("%s: %q is not in %q, %v", name, row.want, out.String(), err)
		}
	}
}
