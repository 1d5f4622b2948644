package provision_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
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

// A verb refuses before its first change, status names the same cause, and the advice of both works.
func TestAnEmptyCredentialIsFoundFirst(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, from := scenario.BackedUpCluster(t, c, dir)
	store := func() snapshot.Options { return snapshot.Options{Directory: t.TempDir()} }
	const etcdKey, apiKey = kubehost.PKIDir + "/etcd/healthcheck-client.key", kubehost.PKIDir + "/apiserver.key"
	one, all := []string{"cp-2"}, []string{"cp-1", "cp-2", "cp-3"}
	for _, row := range []struct {
		session.Workflow
		file string
		on   []string
	}{
		{recovery.Workflow(recovery.Options{Backup: store()}), etcdKey, all},
		{reset.Workflow(reset.Options{Backup: store()}), etcdKey, all},
		{restore.Workflow(restore.Options{Backup: store(), From: from}), etcdKey, all},
		{restore.Workflow(restore.Options{Backup: store(), From: from}), kubehost.AdminConf, one},
		{restore.Workflow(restore.Options{Backup: store(), From: from}), apiKey, one},
		{rotate.Workflow(rotate.Options{}), kubehost.AdminConf, one},
		{rotate.EncryptionKey(rotate.KeyOptions{}), apiKey, one},
		{reboot.Workflow(reboot.Options{Hosts: one, Timeout: time.Minute}), apiKey, one},
	} {
		t.Run(row.Verb+" "+row.file, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				for _, name := range row.on {
					w.Host(name).Files[row.file] = sim.File{Mode: 0o600}
				}
				connect := func() (context.Context, *session.Session) {
					ctx := w.Begin(t.Context(), nil)
					s := session.Connect(ctx, c, dir, w.Dial)
					t.Cleanup(func() { s.Close() })
					return ctx, s
				}
				run := func(verb session.Workflow) error {
					ctx, s := connect()
					return verb.Run(ctx, s, nil, &phase.Runner{})
				}
				want := strings.Replace(row.file, ".key", ".crt", 1) + " or its key is missing or damaged"
				wantRefusedUnchanged(t, w, run(row.Workflow), want)
				if causes := status.Collect(connect()).Causes; len(causes) == 0 || causes[0].Text != row.on[0]+": "+want {
					t.Errorf("status has the causes %+v", causes)
				}
				if err := phase.Join(run(renew.Workflow(renew.Options{})), run(row.Workflow)); err != nil {
					t.Errorf("certs renew, and the verb again: %v", err)
				}
			})
		})
	}
}
