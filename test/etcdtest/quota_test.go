package etcdtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// It is not parallel, because all members of this process share their metrics.
func TestTheQuotaOfAnOlderEtcdComesFromItsMetrics(t *testing.T) {
	const quota = 4 << 20
	c := Start(t, 1, WithQuota(quota), WithoutQuotaInStatus())
	m := c.Connect()
	if v := c.Ready(m); v.Members[0].DBQuota != 0 {
		t.Fatalf("its status has the quota: %+v", v.Members[0])
	}
	if s, err := m.MemberStatus(bg, c.Members[0].Name); err != nil || s.DBQuota != quota {
		t.Errorf("%+v, %v", s, err)
	}
	c.fill(t)
	v := m.Probe(bg, etcd.Options{ReadOnly: true, Disk: true})
	warns := slices.ContainsFunc(v.Crossed, func(x quorum.Crossing) bool { return strings.Contains(x.Text, "of its quota") })
	if v.Members[0].DBQuota != quota || !warns {
		t.Errorf("%+v, %+v", v.Members[0], v.Crossed)
	}
}
