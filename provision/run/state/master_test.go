package state

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseRestoreFacts(t *testing.T) {
	f, err := ParseRestoreFacts("etcdutl 3.6.8\netcd-free 1024\nstate-free 2048\nkubelet active\nmanifest etcd\nruns etcd\nruns kube-apiserver\ndata yes\ntoken lab-1\nunpacked\n")
	want := RestoreFacts{Etcdutl: "3.6.8", EtcdFree: 1 << 20, StateFree: 2 << 20, Kubelet: true, Data: true, Token: "lab-1",
		Manifest: map[string]bool{"etcd": true}, Runs: map[string]bool{"etcd": true, "kube-apiserver": true}}
	if diff := cmp.Diff(want, f, cmp.AllowUnexported(RestoreFacts{})); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
	if err := f.Stopped(); err == nil || !strings.Contains(err.Error(), "etcd still runs") {
		t.Errorf("stopped: %v", err)
	}
	f.Runs = nil
	if err := f.Stopped(); err == nil || !strings.Contains(err.Error(), "would start again") {
		t.Errorf("stopped: %v", err)
	}
	f.Manifest = nil
	if err := f.Stopped(); err != nil {
		t.Errorf("stopped: %v", err)
	}
	if _, err := ParseRestoreFacts("etcd-free much\n"); err == nil {
		t.Error("accepted free space that is not a number")
	}
}

// The host died after it wrote the token and before it renamed the directory.
func TestPartlyUnpackedDataIsIgnored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unpacked := func() string {
		out, err := exec.Command("sh", "-c", strings.ReplaceAll(restoreProbeScript, "/var/lib/etcd", dir), "sh", "no such", "argument").Output()
		if err != nil {
			t.Fatal(err)
		}
		f, err := ParseRestoreFacts(string(out))
		if err != nil {
			t.Fatal(err)
		}
		return f.Unpacked
	}
	part := filepath.Join(dir, "restore-prod-1.part")
	if err := os.MkdirAll(filepath.Join(part, "member"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(part, "member", RestoreMark), []byte("prod-1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := unpacked(); got != "" {
		t.Errorf("partly unpacked: %q", got)
	}
	if err := os.Rename(part, strings.TrimSuffix(part, ".part")); err != nil {
		t.Fatal(err)
	}
	if got := unpacked(); got != "prod-1" {
		t.Errorf("unpacked: %q", got)
	}
}
