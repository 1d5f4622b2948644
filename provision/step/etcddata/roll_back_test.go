package etcddata

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/run/state"
)

// TestRollBackScriptFindsOldData runs the real scripts in a temporary directory.
func TestRollBackScriptFindsOldData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(script string, args ...string) string {
		t.Helper()
		for _, change := range [][2]string{{"/var/lib/etcd", dir + "/etcd"}, {"/etc/kubernetes", dir + "/kubernetes"}, {"systemctl start", "true"}} {
			script = strings.ReplaceAll(script, change[0], change[1])
		}
		out, err := exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...).Output()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	put := func(path, content string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, path), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	there := func(path string) bool { _, err := os.Stat(filepath.Join(dir, path)); return err == nil }
	put("etcd/member.ha-install-1/wal/0.wal", "of an earlier restore")
	put("etcd/member.ha-install-1/"+state.KeptMark, "prod-1\n")
	put("etcd/member/snap/db", "")
	if run(markKeptScript, "prod-2"); there("etcd/member/" + state.KeptMark) {
		t.Error("an empty database is marked")
	}
	put("etcd/member/wal/0.wal", "current")
	run(markKeptScript, "prod-2")
	if err := os.Rename(dir+"/etcd/member", dir+"/etcd/member.ha-install-2"); err != nil {
		t.Fatal(err)
	}
	f, err := state.ParseRestoreFacts(run(shell.Text("state/restore_probe.sh"), "no such", "argument"))
	if n := (state.RestoreNote{Token: "prod-3", Former: "prod-2"}); err != nil || n.OldDataToken(state.Master{RestoreFacts: f}) != "prod-2" {
		t.Errorf("kept %q, error %v", f.Kept, err)
	}
	put("kubernetes/kept/etcd.yaml", "")
	put("kubernetes/manifests/other.yaml", "")
	run(rollBackScript, dir+"/kubernetes/kept", "prod-2")
	if data, err := os.ReadFile(dir + "/etcd/member/wal/0.wal"); string(data) != "current" || !there("kubernetes/manifests/etcd.yaml") || !there("etcd/member.ha-install-1") {
		t.Errorf("data %q, %v", data, err)
	}
}
