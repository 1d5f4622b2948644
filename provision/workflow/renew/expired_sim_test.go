package renew_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// With expired certificates, recover and restore change nothing, because they could not finish.
func TestExpiredCertificatesAreRenewedBeforeARecovery(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.WithoutCA(clusters.Prod()), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, clusters.Prod(), dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		scenario.ExpireCertificates(w)
		refused := func(what string, err error) {
			var conflict *failure.ConflictError
			if !errors.As(err, &conflict) || !strings.Contains(conflict.Run, "ha-install certs renew INVENTORY") || !strings.Contains(conflict.What, "cp-1, cp-2, cp-3") {
				t.Errorf("%s: %v", what, err)
			}
		}
		for _, way := range []recovery.Way{recovery.WayNone, recovery.WayBringBack, recovery.WaySurvivor, recovery.WayBackup} {
			tally, err := scenario.RecoverAll(t.Context(), w, c, dirs[0], w.Dial, recovery.Options{Way: way}, nil, nil)
			if refused("recover "+string(way), err); tally.Changed > 0 {
				t.Errorf("recover %s changed %d", way, tally.Changed)
			}
		}
		tally, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil)
		if refused("restore", err); tally.Changed > 0 {
			t.Errorf("restore changed %d", tally.Changed)
		}
		if _, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil); err != nil {
			t.Fatal(err)
		}
		if tally, err := scenario.RecoverAll(t.Context(), w, c, dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("recover after the renewal changed %d, error %v", tally.Changed, err)
		}
	})
}

// The renewal writes the files that a recovery needs, and names the recover command.
func TestRenewWithTooFewMastersForQuorum(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.WithoutCA(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.ModifiedState(t, clusters.Prod(), expiredAndLost("cp-2", "cp-3"))
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		var conflict *failure.ConflictError
		if _, err := scenario.RecoverAll(t.Context(), w, c, dirs[0], w.Dial, scenario.OnlyCP1Survives, nil, nil); !errors.As(err, &conflict) || !strings.Contains(conflict.Run, "certs renew INVENTORY, with --lost cp-2,cp-3") {
			t.Errorf("recover before it: %v", err)
		}
		for range 2 { // the second time there is nothing to renew
			var noQuorum *quorum.Error
			if _, err := renewWithout(t.Context(), w, c, scenario.OnlyCP1Survives.Lost, nil, nil); !errors.As(err, &noQuorum) || !strings.Contains(noQuorum.Run, "ha-install recover --lost cp-2,cp-3") {
				t.Errorf("error %v", err)
			}
		}
		if _, err := scenario.RecoverAll(t.Context(), w, c, dirs[0], w.Dial, scenario.OnlyCP1Survives, nil, nil); err != nil || scenario.NotRecovered(w) != "" {
			t.Errorf("recover after it: %v; %s", err, scenario.NotRecovered(w))
		}
	})
}

// An upgrade or a timer renews admin.conf under a run that has logged in with the old one.
func TestARunOutlastsTheCertificateThatItBeganWith(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w, master := start.World(t, c), c.ControlPlanes()[0]
		w.Host(master.Name).Expire(time.Now().Add(time.Hour), "admin.conf")
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, "", w.Dial)
		defer s.Close()
		ask := s.WithAPIOf(master, func(ctx context.Context, api *kube.Client) error { return api.Readyz(ctx) })
		if err := ask(ctx); err != nil {
			t.Fatal(err)
		}
		w.Host(master.Name).Expire(time.Now().AddDate(1, 0, 0), "admin.conf")
		time.Sleep(2 * time.Hour)
		if err := ask(ctx); err != nil {
			t.Errorf("after the first certificate's end: %v", err)
		}
	})
}
