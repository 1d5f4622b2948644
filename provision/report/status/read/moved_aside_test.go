package read

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The real script runs with its absolute paths below a directory.
func TestTheProbeFindsWhatWasMovedAsideAndNothingElse(t *testing.T) {
	const stamp = ".ha-install-20270104T181502.114306927Z"
	moved := []string{
		"/etc/cni/net.d/10 other.conf" + stamp, "/etc/kubernetes" + stamp, "/etc/kubernetes/admin.conf" + stamp, "/etc/kubernetes/pki/etcd/peer.key" + stamp,
		"/var/lib/etcd" + stamp, "/var/lib/etcd/member" + stamp, "/var/lib/etcd/restore-1f.part", "/var/lib/etcd/survivor",
		"/var/lib/ha-install/before" + stamp, "/var/lib/ha-install/restore/1f",
	}
	inUse := []string{"/var/lib/etcd/member", "/var/lib/ha-install/before", "/var/lib/ha-install/backups", "/etc/kubernetes/.admin.conf.ha-install-part"}
	root, data := t.TempDir(), make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails; a file system may compress zeros
	for _, path := range slices.Concat(moved, inUse) {
		if err := os.MkdirAll(root+path, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, path, "db"), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	script := "systemctl() { :; }\n" + strings.NewReplacer("/var/lib/", root+"/var/lib/", "/etc/", root+"/etc/").Replace(nodeProbeScript)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "test", "no-manifest", root+"/var/lib/etcd").Output()
	if err != nil {
		t.Fatal(err)
	}
	p, err := parseNodeProbe(strings.ReplaceAll(string(out), root, ""))
	var found []string
	for _, m := range p.movedAside {
		found = append(found, m.Path)
		if m.Bytes < int64(len(data)) || m.Bytes > 2*int64(len(data)) {
			t.Errorf("%s has %d bytes", m.Path, m.Bytes)
		}
	}
	if slices.Sort(found); err != nil || !slices.Equal(found, moved) {
		t.Errorf("found %q, error %v", found, err)
	}
}

func TestNoPartOfALineNamesDataInUse(t *testing.T) {
	for _, line := range []string{"4\t/var/lib/etcd/member.ha-install-1", "4\t/etc/kubernetes/admin.conf\n.ha-install-1", "4\t/var/lib/ha-install/restore/1f"} {
		for end := range len(line) {
			m, ok := parseMovedAside(line[:end])
			if ok && !strings.Contains(m.Path, ".ha-install-") && !strings.HasPrefix(m.Path, "/var/lib/ha-install/restore/1") {
				t.Errorf("%q names %s", line[:end], m.Path)
			}
		}
	}
}
