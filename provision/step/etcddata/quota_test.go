package etcddata

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/etcdtest"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// TestReclaimSpaceInRealEtcd restores snapshots of an etcd at its quota, filled with either
// old revisions or live keys.
func TestReclaimSpaceInRealEtcd(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		says   string
		voters int
		filler func(*etcdtest.Cluster, testing.TB)
		fits   bool
	}{
		{"old revisions of one key, three members", 3, (*etcdtest.Cluster).Fill, true},
		{"old revisions of one key, one member", 1, (*etcdtest.Cluster).Fill, true},
		{"keys that are all needed", 1, (*etcdtest.Cluster).FillWithKeys, false},
	} {
		t.Run(row.says, func(t *testing.T) {
			t.Parallel()
			e := etcdtest.Start(t, row.voters, etcdtest.WithQuota(2<<20))
			m := e.Connect()
			e.Ready(m)
			row.filler(e, t)
			file := e.Snapshot(t, m, "cp-1")
			e.Restore(t, file, "prod-1")
			// A restored database differs slightly from one that etcd wrote. The next backup
			// must accept it.
			if _, _, err := backup.Inspect(t.Context(), e.Snapshot(t, m, "cp-1"), nil); err != nil {
				t.Errorf("a snapshot of what was restored: %v", err)
			}
			c := clusters.Prod()
			c.Spec.Hosts = c.ControlPlanes()[:row.voters]
			sess := &session.Session{Cluster: c, Etcd: m}
			r := &Rebuild{Kit: &node.Kit{Session: sess}}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			var run phase.Runner
			err := run.Run(ctx, []phase.Stage{phase.One(r.ReclaimSpace()), phase.One(r.VerifyWrites())})
			if row.fits {
				if v := m.Probe(ctx, etcd.Options{}); err != nil || !v.State.HasQuorum() || len(v.Alarms) > 0 || v.Write == nil || v.Write.Err != "" {
					t.Errorf("%s %v, alarms %v, write %+v, error %v", v.State, v.Reasons, v.Alarms, v.Write, err)
				}
				return
			}
			var refused *quorum.Error
			if !errors.As(err, &refused) || !strings.Contains(refused.Run, "raise quota-backend-bytes in the inventory") {
				t.Fatalf("error %v", err)
			}
			e.Quota(t, 64<<20) // how far the writes exceeded the old quota depends on the machine
			if err := run.Run(ctx, []phase.Stage{phase.One(r.ReclaimSpace()), phase.One(r.VerifyWrites())}); err != nil {
				t.Errorf("with a larger quota: %v", err)
			}
		})
	}
}
