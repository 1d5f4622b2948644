package reset_test

import (
	"context"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// usedWorld is a world in which a cluster ran: what kubeadm, kubelet and flannel
// leave on hosts.
func usedWorld(t *testing.T, c *inventory.Cluster, dir string) *sim.World {
	t.Helper()
	w := scenario.NewWorld(t, c)
	if _, err := scenario.Prepare(context.Background(), w, c, dir, nil); err != nil {
		t.Fatal(err)
	}
	for _, ih := range append(c.ControlPlanes(), c.Workers()...) {
		h := w.Host(ih.Name)
		h.Rules = 40
		h.Put("/var/lib/kubelet/config.yaml", 0o644, "config")
		h.Put(kubehost.KubeletConf, 0o600, "kubeconfig")
		h.Units["kubelet.service"].Active = true
		if ih.Role == inventory.RoleControlPlane {
			h.Put(kubehost.AdminConf, 0o600, "kubeconfig")
			h.Put(layout.EtcdManifest, 0o600, "pod")
			h.Put(layout.EtcdMemberDir+"/snap/db", 0o600, "data of "+ih.Name)
		}
	}
	return w
}

func TestApplyWorksAgainAfterAReset(t *testing.T) {
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := usedWorld(t, c, dirs[0])
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Fatal(err)
		}
		if bad := scenario.NotReset(w, c); bad != "" {
			t.Error(bad)
		}
		if _, err := scenario.Prepare(context.Background(), w, c, dirs[1], nil); err != nil {
			t.Errorf("apply after reset: %v", err)
		}
		sets, err := casets.Pair()
		if err != nil || scenario.FingerprintOn(w.Host("cp-1")) != sets[1].Fingerprint() {
			t.Errorf("the new cluster does not have the CA that was given (%v)", err)
		}
	})
}

func TestResetLeavesHostsOfOthersAlone(t *testing.T) {
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := usedWorld(t, c, dirs[0])
		w.Host("cp-3").Put(layout.MarkerFile, 0o644, `{"cluster":"other"}`)
		delete(w.Host("w-1").Files, layout.MarkerFile)
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"cp-3", "w-1"} {
			if len(w.Host(name).Aside) > 0 || w.Host(name).Rules == 0 {
				t.Errorf("%s was reset, although it lacks this cluster's ownership marker", name)
			}
		}
	})
}
