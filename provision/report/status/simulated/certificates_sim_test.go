package simulated

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// row is a certificate of a host by the end of its file's name.
func row(t *testing.T, all status.Certificates, host, file string) certs.Certificate {
	t.Helper()
	for _, h := range all.Hosts {
		for _, c := range h.Certificates {
			if h.Name == host && strings.HasSuffix(c.File, file) {
				return c
			}
		}
	}
	t.Fatalf("%s has no row %s", host, file)
	return certs.Certificate{}
}

func TestCertificatesOfACluster(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		all := scenario.CertificatesOf(t.Context(), w, c)
		if all.State != certs.Good || all.Err() != nil {
			t.Errorf("state %s, error %v", all.State, all.Err())
		}
		count := map[string]int{}
		for _, h := range all.Hosts {
			count[h.Name] = len(h.Certificates)
			for _, c := range h.Certificates {
				if c.Restart != "" || c.Serial == "" || c.Served != nil && !c.Served.Same {
					t.Errorf("%s: %+v", h.Name, c)
				}
			}
		}
		if count["lb-1"] != 1 || count["cp-2"] != 15 || count["w-1"] != 3 {
			t.Errorf("certificates by host: %v", count)
		}
		for _, file := range []string{"etcd/server.crt", "etcd/peer.crt", "apiserver.crt"} {
			if s := row(t, all, "cp-3", file).Served; s == nil || !s.Same {
				t.Errorf("%s: served %+v", file, s)
			}
		}
	})
}

func TestCertificatesAreSeenWhateverIsDown(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Host("cp-2").Units["kubelet.service"].Active = false // no quorum, no API
		w.Host("cp-3").Expire(time.Now().Add(-time.Minute), "apiserver", "etcd-peer", "controller-manager.conf")
		w.Host("w-1").Expire(time.Now().Add(time.Hour), "kubelet")
		all := scenario.CertificatesOf(t.Context(), w, c, "cp-1")
		var away *session.UnreachableError
		if err := all.Err(); !errors.As(err, &away) || !strings.Contains(err.Error(), "cp-1") {
			t.Errorf("error %v", err)
		}
		if all.State != certs.Expired {
			t.Errorf("state %s", all.State)
		}
		if s := row(t, all, "cp-2", "etcd/server.crt").Served; s.Serial != "" || !strings.Contains(s.Err, "refused") {
			t.Errorf("an etcd that does not run: %+v", s)
		}
		if got := row(t, all, "cp-3", "etcd/peer.crt"); got.State != certs.Expired || got.Served.Err != "" || !got.Served.Same {
			t.Errorf("one that has expired is seen in use: %+v, %+v", got, got.Served)
		}
		if got := row(t, all, "cp-3", "controller-manager.conf"); got.State != certs.Expired || got.Process != certs.ControllerManager {
			t.Errorf("in a kubeconfig: %+v", got)
		}
		if got := row(t, all, "w-1", "kubelet-client-current.pem"); got.State != certs.Due {
			t.Errorf("a worker's: %+v", got)
		}
	})
}
