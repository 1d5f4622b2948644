package renew_test

import (
	"testing"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// A full disk leaves the file that kubeadm was writing empty, or cut short.
func TestDamagedFilesAreIssuedAgain(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct {
		host, path string
		keep       int // bytes; a negative number counts from the end
	}{
		{"cp-2", kubehost.PKIDir + "/apiserver.crt", 0},
		{"cp-2", kubehost.PKIDir + "/front-proxy-client.key", 0},
		{"cp-3", kubehost.PKIDir + "/etcd/peer.crt", 100},
		{"cp-1", kubehost.PKIDir + "/etcd/healthcheck-client.crt", 0},
		{"cp-1", kubehost.AdminConf, 0},
		{"cp-3", "/etc/kubernetes/scheduler.conf", -200},
		{"w-1", certs.KubeletClient, 0},
	} {
		for _, o := range []renew.Options{{Within: scenario.Month}, {All: true}} {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				h := w.Host(row.host)
				content := h.Files[row.path].Content
				left := string(content[:(len(content)+row.keep)%len(content)])
				h.Put(row.path, 0o600, left)
				if _, err := scenario.RenewAll(t.Context(), w, scenario.WithoutCA(c), o, nil); err != nil {
					t.Fatalf("%s: %v", row.path, err)
				}
				if wrong := notRenewed(w, c); wrong != "" || len(h.Files[row.path].Content) <= len(left) {
					t.Errorf("%s has %d bytes; %s", row.path, len(h.Files[row.path].Content), wrong)
				}
				if tally, err := scenario.RenewAll(t.Context(), w, scenario.WithoutCA(c), renew.Options{Within: scenario.Month}, nil); err != nil || tally.Changed > 0 {
					t.Errorf("%s: a second run changed %d, error %v", row.path, tally.Changed, err)
				}
			})
		}
	}
}

func TestReissuingStoppedAnywhere(t *testing.T) {
	t.Parallel()
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) { w.Host("cp-2").Put(kubehost.PKIDir+"/front-proxy-client.crt", 0o644, "") })
	renewing("certs renew where a file is empty", scenario.WithoutCA(clusters.Prod()), start).Everywhere(t)
}
