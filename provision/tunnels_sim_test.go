package provision_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
	"github.com/ha-install/ha-install/provision/workflow/migrate/network"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/reset"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Someone has turned sshd's forwarding off on a healthy cluster, as hardening guides advise.
func TestForbiddenTunnels(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, from := scenario.BackedUpCluster(t, c, dir)
	store := snapshot.Options{Directory: t.TempDir()}
	const masters = "cp-1, cp-2, cp-3"
	for _, row := range []struct {
		session.Workflow
		on      string
		refused bool
	}{
		{recovery.Workflow(recovery.Options{Backup: store}), masters, true},
		{recovery.Workflow(recovery.Options{Backup: store, Way: recovery.WaySurvivor}), masters, true},
		{recovery.Workflow(recovery.Options{Backup: store}), "cp-2", false},
		{restore.Workflow(restore.Options{Backup: store, From: from}), "cp-2", true},
		{reset.Workflow(reset.Options{Backup: store}), masters, true},
		{reset.Workflow(reset.Options{Backup: store}), "cp-2, w-1", false},
		{reset.Workflow(reset.Options{NoBackup: true}), masters, false},
		{renew.Workflow(renew.Options{All: true}), "cp-2, w-1", true},
		{renew.Workflow(renew.Options{}), "w-1", false},
		{rotate.Workflow(rotate.Options{}), "cp-2, w-1", true},
		{rotate.EncryptionKey(rotate.KeyOptions{}), "cp-2", true},
		{rotate.EncryptionKey(rotate.KeyOptions{}), "w-1", false},
		{rotate.ServiceAccountKey(rotate.KeyOptions{}), "w-1", true},
		{reboot.Workflow(reboot.Options{}), masters + ", w-1", true},
		{reboot.Workflow(reboot.Options{Hosts: []string{"lb-2"}, Timeout: time.Minute}), "w-1", false},
		{etcdops.Defragment(true), "cp-2", true},
		{network.Workflow(network.Options{}), "w-1", true},
	} {
		t.Run(row.Verb+" with "+row.on, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := withoutTunnels(t, start, c, row.on)
				ctx := w.Begin(t.Context(), nil)
				s := session.Connect(ctx, c, dir, w.Dial)
				defer s.Close()
				if err := row.Run(ctx, s, nil, &phase.Runner{}); row.refused {
					wantRefusedUnchanged(t, w, err, "sshd forbids tunnels on "+row.on)
				} else if err != nil {
					t.Error(err)
				}
			})
		})
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := withoutTunnels(t, start, c, masters)
		_, err := scenario.ReplaceHost(t.Context(), w, c, dir, "cp-2", "", nil)
		wantRefusedUnchanged(t, w, err, "sshd forbids tunnels on cp-1, cp-3")
	})
}

func withoutTunnels(t *testing.T, start *sim.State, c *inventory.Cluster, hosts string) *sim.World {
	w := start.World(t, c)
	for name := range strings.SplitSeq(hosts, ", ") {
		w.Host(name).ForbidsTunnels = true
	}
	return w
}

func wantRefusedUnchanged(t *testing.T, w *sim.World, err error, want string) {
	t.Helper()
	var refusal *failure.ConflictError
	if !errors.As(err, &refusal) || refusal.What != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if changes := slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return !c.Writes || !scenario.NotTheLock(c) }); len(changes) > 0 {
		t.Errorf("%d changes came before the refusal, the first: %+v", len(changes), changes[0])
	}
}
