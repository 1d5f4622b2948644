package apply_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"time"

	certutil "k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// appliesOnce changes a running cluster by hand, and expects that apply makes these steps, and then none.
func appliesOnce(t *testing.T, byHand func(*testing.T, *sim.World), want []string, check func(*testing.T, *sim.World)) {
	c, dir := scenario.WithoutCA(clusters.Prod()), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		byHand(t, w)
		for _, want := range [][]string{want, nil} {
			if changed, err := scenario.ApplyChanges(t.Context(), w, c, dir); err != nil || !slices.Equal(changed, want) {
				t.Errorf("changed %q, want %q; error %v", changed, want, err)
			}
		}
		check(t, w)
	})
}

func TestApplyStartsATimeServiceWhereNoneRuns(t *testing.T) {
	t.Parallel()
	const timesyncd = "systemd-timesyncd.service"
	appliesOnce(t, func(_ *testing.T, w *sim.World) {
		for _, name := range []string{"lb-1", "cp-1", "cp-2", "cp-3", "w-1"} { // lb-2 has none
			w.Host(name).Put("/usr/lib/systemd/system/"+timesyncd, 0o644, "")
		}
		w.Host("cp-1").Put("/run/systemd/container", 0o644, "docker")
		w.Host("cp-2").Put("/etc/systemd/system/"+timesyncd, 0o644, "") // masked
		w.Host("cp-3").Put("/usr/lib/systemd/system/ntpsec.service", 0o644, "")
		w.Host("cp-3").Units["ntpsec.service"] = &sim.Unit{Active: true, Enabled: true}
	}, []string{"lb-1: time-service", "w-1: time-service"}, func(t *testing.T, w *sim.World) {
		if u := w.Host("w-1").Units[timesyncd]; u == nil || !u.Active || !u.Enabled {
			t.Errorf("w-1 has %+v", u)
		}
	})
}

func TestMastersAndBalancersGetTheirOwnHoursForReboots(t *testing.T) {
	t.Parallel()
	hours := map[string]string{"cp-1": "02", "cp-2": "03", "cp-3": "04", "lb-1": "05", "lb-2": "06", "w-1": ""}
	appliesOnce(t, func(_ *testing.T, w *sim.World) {
		for name := range hours {
			w.Host(name).Put("/usr/bin/unattended-upgrade", 0o755, "")
		}
	}, []string{"cp-1: reboot-hour", "cp-2: reboot-hour", "cp-3: reboot-hour", "lb-1: reboot-hour", "lb-2: reboot-hour"},
		func(t *testing.T, w *sim.World) {
			for name, hour := range hours {
				text := string(w.Host(name).Files["/etc/apt/apt.conf.d/90ha-install-reboot"].Content)
				if strings.HasSuffix(text, "\nUnattended-Upgrade::Automatic-Reboot-Time \""+hour+":00\";\n") != (hour != "") {
					t.Errorf("%s has %q", name, text)
				}
			}
		})
}

func TestApplyMakesAKubeletsCertificateLastAsLongAsTheCA(t *testing.T) {
	t.Parallel()
	first := func(t *testing.T, w *sim.World, host, file string) *x509.Certificate {
		chain, err := certutil.ParseCertsPEM(w.Host(host).Files[file].Content)
		if err != nil {
			t.Fatal(err)
		}
		return chain[0]
	}
	appliesOnce(t, func(t *testing.T, w *sim.World) { // as an earlier release has signed it
		key, err := keyutil.ParsePrivateKeyPEM(w.Host("cp-1").Files["/etc/kubernetes/pki/ca.key"].Content)
		if err != nil {
			t.Fatal(err)
		}
		leaf := first(t, w, "w-1", certs.KubeletServer)
		leaf.NotAfter = time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, leaf, first(t, w, "cp-1", certs.CAs[0].Path), leaf.PublicKey, key)
		if err != nil {
			t.Fatal(err)
		}
		w.Host("w-1").Put(certs.KubeletServer, 0o644, string(pem.EncodeToMemory(&pem.Block{Type: certutil.CertificateBlockType, Bytes: der})))
	}, []string{"w-1: serving-certificate"}, func(t *testing.T, w *sim.World) {
		for _, name := range []string{"cp-2", "w-1"} {
			if end := first(t, w, name, certs.KubeletServer).NotAfter; !end.Equal(first(t, w, "cp-1", certs.CAs[0].Path).NotAfter) {
				t.Errorf("that of %s expires on %s", name, end)
			}
		}
	})
}

func TestApplyReplacesADamagedServingCertificate(t *testing.T) {
	t.Parallel()
	appliesOnce(t, func(_ *testing.T, w *sim.World) {
		w.Host("w-1").Put(certs.KubeletServer, 0o644, "cut")
	}, []string{"w-1: serving-certificate"}, func(t *testing.T, w *sim.World) {
		files := w.Host("w-1").Files
		pair, err := tls.X509KeyPair(files[certs.KubeletServer].Content, files[certs.KubeletServerKey].Content)
		if err != nil {
			t.Fatal(err)
		}
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(files[certs.CAs[0].Path].Content)
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: trusted, DNSName: "w-1"}); err != nil {
			t.Error(err)
		}
	})
}
