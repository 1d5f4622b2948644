package read

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestParseCertificates(t *testing.T) {
	seen, err := parseCertificates([]byte("file=100 /a b.crt\n-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\nfile=200 /empty\nprocess=300 etcd\nprocess=250 etcd\n"))
	if err != nil {
		t.Fatal(err)
	}
	if f := seen.Files["/a b.crt"]; f.Changed.Unix() != 100 || strings.Count(string(f.PEM), "\n") != 3 {
		t.Errorf("a file: %v %q", f.Changed, f.PEM)
	}
	if len(seen.Files) != 2 || seen.Began["etcd"].Unix() != 250 {
		t.Errorf("%d files, etcd since %v", len(seen.Files), seen.Began["etcd"])
	}
	for _, bad := range []string{"file= /a", "process=x etcd", "process=5"} {
		if _, err := parseCertificates([]byte(bad + "\n")); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// TestProcessArguments: the script splits at blanks, and the kernel has the first
// 15 letters of a name.
func TestProcessArguments(t *testing.T) {
	c := clusters.Prod()
	for _, arg := range processArguments(c.ControlPlanes()[0]) {
		f := strings.Fields(strings.TrimPrefix(arg, "process="))
		if len(f) != 3 || len(f[1]) > 15 || !strings.HasPrefix(f[0], f[1]) || !strings.HasPrefix(f[2], "--") {
			t.Errorf("%q", arg)
		}
		if !slices.ContainsFunc(certs.FilesFor(true, false, false), func(file certs.File) bool { return file.Process == f[0] }) {
			t.Errorf("%s reads no certificate", f[0])
		}
	}
}
