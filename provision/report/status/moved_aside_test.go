package status

import (
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

const oldMember = "/var/lib/etcd/member.ha-install-1"

func TestOldDataMayGoOnlyWhenNoRepairNeedsIt(t *testing.T) {
	const command = "rm -rf -- " + oldMember
	in := func(s gatekeeper.State) func(*Status) {
		return func(st *Status) { st.details.Found.Findings = []gatekeeper.Finding{{State: s}} }
	}
	for name, row := range map[string]struct {
		is   func(*Status)
		want string
	}{
		"all is well":                  {func(*Status) {}, command},
		"a rotation awaits its finish": {in(gatekeeper.CARotation), command},
		"a restore is unfinished":      {in(gatekeeper.Restore), ""},
		"an operation runs":            {func(st *Status) { st.Running = []facts.Running{{}} }, ""},
		"etcd has no quorum":           {func(st *Status) { st.Quorum.State = quorum.NoQuorum }, ""},
	} {
		st := healthyStatus(func(st *Status) {
			st.Hosts[1].MovedAside = []facts.MovedAside{{Path: oldMember, Bytes: 3e9}}
			row.is(st)
		})
		if want := []MovedAside{{"cp-2", oldMember, 3e9, row.want}}; !slices.Equal(st.MovedAside, want) {
			t.Errorf("%s: %+v", name, st.MovedAside)
		}
	}
}

func TestAMasterWithoutSpaceForARestoreGetsAWarning(t *testing.T) {
	for free, want := range map[int64][]string{
		2e9 + 192<<20: {},
		2e9: {"cp-1: /var/lib/etcd has 2.0 GB free, and the repairs of its database of 1.0 GB need 2.2 GB: " +
			"free space there; 3.0 GB on that host is data that was moved aside"},
	} {
		st := healthyStatus(func(st *Status) {
			st.Quorum.Members = []quorum.Member{{Name: "cp-1", Host: "cp-1", Role: quorum.Voter, Healthy: true, DBSize: 1e9}}
			st.Hosts[0].Disks = []facts.Disk{{Path: "/"}, {Path: "/var/lib/etcd", FreeBytes: free}}
			st.Hosts[0].MovedAside = []facts.MovedAside{{Path: oldMember, Bytes: 3e9}}
		})
		if !slices.Equal(st.Warnings, want) || st.State != quorum.Pass {
			t.Errorf("with %d bytes free: %s, %q", free, st.State, st.Warnings)
		}
	}
}
