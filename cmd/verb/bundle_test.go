package verb

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// writeBundle makes a bundle of two small items in a directory.
func writeBundle(t *testing.T, dir string) string {
	t.Helper()
	from := func(text string) func() (io.ReadCloser, error) {
		return func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(text)), nil }
	}
	file := filepath.Join(dir, "bundle.tar")
	nodes := []inventory.Role{inventory.RoleWorker, inventory.RoleControlPlane}
	_, err := bundle.Create(context.Background(), file, bundle.Manifest{KubernetesVersion: "v1.36.3", Arch: "amd64"}, []bundle.Source{
		{Item: bundle.Item{Path: "binary/kubelet", Kind: bundle.KindBinary, Roles: nodes, Version: "v1.36.3", Mode: 0o755, Dest: "/usr/local/bin/kubelet"}, Open: from(strings.Repeat("the kubelet ", 100_000))},
		{Item: bundle.Item{Path: "packages/haproxy.deb", Kind: bundle.KindPackage, Roles: []inventory.Role{inventory.RoleLoadBalancer}, Version: "2.6.12", Mode: 0o644,
			Package: &bundle.Package{Name: "haproxy", Version: "2.6.12", Distribution: "debian 12"}}, Open: from("a package")},
	})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestBundleInspect(t *testing.T) {
	file := writeBundle(t, t.TempDir())
	code, out, errOut := run(t, "", "bundle", "inspect", file)
	if code != 0 || errOut != "" {
		t.Errorf("exit code %d, %s", code, errOut)
	}
	golden.Check(t, "bundle-inspect.txt", []byte(out))
	_, out, _ = run(t, "", "bundle", "inspect", "-o", "json", file)
	var m bundle.Manifest
	if err := json.Unmarshal([]byte(out), &m); err != nil || len(m.Items) != 2 || m.Items[0].Dest != "/usr/local/bin/kubelet" {
		t.Errorf("%v: %s", err, out)
	}
}

func TestBundleVerify(t *testing.T) {
	file := writeBundle(t, t.TempDir())
	if code, out, errOut := run(t, "", "bundle", "verify", file); code != 0 || !strings.Contains(out, "all 2 items") {
		t.Errorf("exit code %d, %s%s", code, out, errOut)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	at := strings.Index(string(data), "a package")
	data[at] = 'A'
	if err := os.WriteFile(file, data, 0o644); err != nil {
		t.Fatal(err)
	}
	if code, out, errOut := run(t, "", "bundle", "verify", file); code != exitcode.Other || !strings.Contains(errOut, "packages/haproxy.deb: sha256 is") || out != "" {
		t.Errorf("a flipped bit: exit code %d, %s%s", code, out, errOut)
	}
	if err := os.Truncate(file, int64(at)); err != nil {
		t.Fatal(err)
	}
	if code, _, errOut := run(t, "", "bundle", "verify", file); code != exitcode.Other || !strings.Contains(errOut, "truncated") {
		t.Errorf("a truncated one: exit code %d, %s", code, errOut)
	}
}
