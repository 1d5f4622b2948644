package renew

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/run/session"
)

func TestWhatACertificateNeeds(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	peer := certs.Certificate{Renewal: "etcd-peer"}
	for name, row := range map[string]struct {
		is             certs.Certificate
		left, lifetime time.Duration
		want           need
		ttl            time.Duration
	}{
		"a young one stays":                          {peer, 183 * day, year, notNeeded, 0},
		"one of half its age goes along":             {peer, 122 * day, year, along, year},
		"a third is left":                            {peer, 121 * day, year, due, year},
		"a tenth is left":                            {peer, 36 * day, year, urgent, year},
		"it has expired":                             {peer, -day, year, urgent, year},
		"it is not valid yet":                        {certs.Certificate{Renewal: "etcd-peer", NotBefore: now.Add(day)}, year, year, urgent, year},
		"minutes count like months":                  {peer, time.Minute, 3 * time.Minute, due, 3 * time.Minute},
		"a long lifetime has the margins of a year":  {peer, year, 10 * year, notNeeded, 0},
		"a shorter lifetime shortens no certificate": {peer, year, day, notNeeded, 0},
		"a CA is not renewed":                        {certs.Certificate{CA: true}, day, year, notNeeded, 0},
		"a running kubelet renews its own":           {certs.Certificate{File: certs.KubeletClient}, day, year, notNeeded, 0},
		"a kubelet cannot renew an expired one":      {certs.Certificate{File: certs.KubeletClient}, -day, day, urgent, year},
		"a kubelet's serving one lasts like the CA":  {certs.Certificate{File: certs.KubeletServer}, 100 * day, day, due, pki.AsLongAsTheCA},
	} {
		row.is.NotAfter = now.Add(row.left)
		if got, ttl := needOf(row.is, row.lifetime, now); got != row.want || ttl != row.ttl {
			t.Errorf("%s: need %d, for %s", name, got, ttl)
		}
	}
}

func TestWhoIsOwedARestart(t *testing.T) {
	now := time.Now()
	for name, row := range map[string]struct {
		is   certs.Certificate
		want bool
	}{
		"a scheduler that is older than its file": {certs.Certificate{Process: certs.Scheduler, Restart: "old"}, true},
		"one that is newer":                       {certs.Certificate{Process: certs.Scheduler}, false},
		"one whose file is from the future":       {certs.Certificate{Process: certs.Scheduler, Restart: "old", Changed: now.Add(time.Hour)}, false},
		"never etcd":                              {certs.Certificate{Process: certs.Etcd, Restart: "old"}, false},
		"never the API server":                    {certs.Certificate{Process: certs.APIServer, Restart: "old"}, false},
	} {
		if owedRestart(row.is, now) != row.want {
			t.Error(name)
		}
	}
}

func TestAControllerRestartsOnlyBesideAnother(t *testing.T) {
	ready, crashing := map[string]string{certs.Scheduler: "ready"}, map[string]string{certs.Scheduler: "CrashLoopBackOff"}
	for name, row := range map[string]struct {
		others []map[string]string
		lacks  bool
	}{
		"a single master":   {nil, false},
		"one of two is off": {[]map[string]string{{certs.Scheduler: "not ready"}, ready}, false},
		"both others crash": {[]map[string]string{crashing, crashing}, true},
	} {
		if err := lacksStandby(row.others, []string{certs.Scheduler}); (err != nil) != row.lacks {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestADamagedConfigurationNamesItsRemedy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "renewal.json")
	const whole = `{"host":"cp-1","address":"192.0.2.1","lifetimeNanoseconds":1`
	for text, good := range map[string]bool{whole + "}": true, whole: false, "{}": false, whole + `,"window":"soon"}`: false} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadTimer(file, session.Operation{}); (err == nil) != good || !good && !strings.Contains(err.Error(), "ha-install apply") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestTheBallastNeverFillsADisk(t *testing.T) {
	const GiB = 1 << 30
	for _, row := range []struct {
		free, total int64
		want        bool
	}{{10 * GiB, 20 * GiB, true}, {4 * GiB, 20 * GiB, false}, {2 * GiB, 5 * GiB, false}, {150 * GiB, 1000 * GiB, false}} {
		if canSpareBallast(row.free, row.total) != row.want {
			t.Errorf("not true: %+v", row)
		}
	}
}
