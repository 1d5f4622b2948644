package read

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

var statusTime = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

func TestParseHostProbe(t *testing.T) {
	set, err := pki.New(statusTime)
	if err != nil {
		t.Fatal(err)
	}
	var ca string
	for _, f := range set.Files() {
		if strings.HasSuffix(f.Path, "/pki/ca.crt") {
			ca = string(f.Content)
		}
	}
	sent := time.Unix(1795356117, 0)
	out := "clock_begin=1795356119.100000000\nboot=b1\ninit=1 (a) b) S 0 1 1 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 250 9 9\nuptime=15.0\ndisk=1000 250 /\ncert=/etc/kubernetes/pki/ca.crt\n" + ca + "clock_end=1795356119.300000000\n"
	p, err := parseHostProbe([]byte(out), sent, sent.Add(400*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	if p.offset.Round(time.Millisecond) != 2*time.Second || p.offsetUncertainty.Round(time.Millisecond) != 100*time.Millisecond {
		t.Errorf("offset %s ± %s", p.offset, p.offsetUncertainty)
	}
	if p.bootID != "b1.250" || p.uptime != 12500*time.Millisecond || len(p.disks) != 1 || p.disks[0].Used != 0.75 || p.disks[0].FreeBytes != 250<<10 {
		t.Errorf("%+v", p)
	}
	if len(p.Certificates) != 1 || p.Certificates[0].File != "/etc/kubernetes/pki/ca.crt" {
		t.Errorf("%+v", p.Certificates)
	}
	for name, bad := range map[string]string{"no clock": "boot=b1\n", "half a disk": strings.Replace(out, "disk=1000 250", "disk=1000", 1), "no number": strings.Replace(out, "uptime=15.0", "uptime=x", 1)} {
		if _, err := parseHostProbe([]byte(bad), sent, sent); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func FuzzHostProbe(f *testing.F) {
	f.Add("clock_begin=1\ndisk=1 2 /\ncert=/x\n-----BEGIN CERTIFICATE-----\n" + base64.StdEncoding.EncodeToString([]byte("x==")) + "\nclock_end=2\n")
	f.Fuzz(func(t *testing.T, s string) {
		p, err := parseHostProbe([]byte(s), statusTime, statusTime)
		if err == nil && p.PEM == nil {
			t.Error("neither an answer nor an error")
		}
	})
}

func TestEachFileSystemIsListedOnce(t *testing.T) {
	p, err := parseNodeProbe("readonly=/my data\n" +
		"disk=a1 4096 100 50 10 5 /\ndisk=a1 4096 100 50 10 5 /var/lib/etcd\ndisk=a1 4096 100 49 10 5 /var/lib/kubelet\n" +
		"disk=0 4096 200 2 0 0 /var/lib/containerd\ndisk=0 1024 300 300 10 0 /my data\n")
	want := []facts.Disk{
		{Path: "/", TotalBytes: 409600, FreeBytes: 204800, Used: 0.5, InodesUsed: 0.5},
		{Path: "/var/lib/etcd", TotalBytes: 409600, FreeBytes: 204800, Used: 0.5, InodesUsed: 0.5},
		{Path: "/var/lib/containerd", TotalBytes: 819200, FreeBytes: 8192, Used: 0.99},
		{Path: "/my data", TotalBytes: 307200, FreeBytes: 307200, InodesUsed: 1, ReadOnly: true},
	}
	if diff := cmp.Diff(want, p.disks); err != nil || diff != "" {
		t.Errorf("%v, disks (-want +got):\n%s", err, diff)
	}
	for _, bad := range []string{"", "disk=a1 4096 /\n"} {
		if _, err := parseNodeProbe(bad); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}
