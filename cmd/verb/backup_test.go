package verb

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	agelib "filippo.io/age"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// putBackup makes a backup of cluster prod beside an inventory, and returns its
// directory. With a file of age recipients it holds the keys.
func putBackup(t *testing.T, inventoryFile string, at time.Time, recipients string) string {
	t.Helper()
	d, err := backup.In(filepath.Join(filepath.Dir(inventoryFile), "backups"), "prod").Begin(at)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	s, err := d.WriteSnapshot(context.Background(), bytes.NewReader(snapdb.Sent(snapdb.Database(t, 50, 1))), nil)
	if err != nil {
		t.Fatal(err)
	}
	m := backup.Manifest{Cluster: "prod", From: "cp-2", Quorum: true, Verdict: quorum.Pass, Snapshot: s}
	if recipients != "" {
		set, err := pki.New(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		seal, err := backup.SealFor(nil, recipients, "")
		if err != nil {
			t.Fatal(err)
		}
		k, err := d.WriteKeys(append(set.Files(), templates.EncryptionFile([]byte("kind: EncryptionConfiguration\n"))), seal)
		if err != nil {
			t.Fatal(err)
		}
		m.CASHA256, m.Keys = set.Fingerprint(), &k
	}
	path, err := d.Commit(m)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// recipientFiles writes an age recipients file and the matching identity file.
func recipientFiles(t *testing.T) (recipients, identity string) {
	t.Helper()
	id, err := agelib.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	recipients, identity = filepath.Join(dir, "recipients"), filepath.Join(dir, "identity")
	for file, text := range map[string]string{recipients: "# admins\n" + id.Recipient().String() + "\n", identity: id.String() + "\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return recipients, identity
}

func TestBackupListNeedsNoHost(t *testing.T) {
	file := writeInventory(t, nil)
	if code, out, errOut := run(t, "", "backup", "list", file); code != 0 || !strings.HasPrefix(out, "no backup in ") {
		t.Errorf("exit %d, %s%s", code, out, errOut)
	}
	now := time.Now()
	older, newer := putBackup(t, file, now.Add(-time.Hour), ""), putBackup(t, file, now, "")
	for _, where := range []string{file, filepath.Dir(newer), filepath.Dir(filepath.Dir(newer))} {
		code, out, errOut := run(t, "", "backup", "list", "-o", "json", where)
		var list struct{ Backups []backupcmd.BackupRow }
		if err := json.Unmarshal([]byte(out), &list); err != nil || code != 0 || len(list.Backups) != 2 {
			t.Fatalf("%s: exit %d, %v\n%s%s", where, code, err, out, errOut)
		}
		if b := list.Backups; b[0].Path != newer || b[1].Path != older || b[0].Revision != 50 || b[0].Keys != 50 || !b[0].Quorum || b[1].Age < units.Seconds(time.Hour) || b[0].Verified.IsZero() {
			t.Errorf("%s: %+v", where, b)
		}
	}
}

func TestBackupVerifySaysItsResultByExitCode(t *testing.T) {
	file := writeInventory(t, nil)
	recipients, identity := recipientFiles(t)
	if code, _, errOut := run(t, "", "backup", "verify", "--offline", file); code != exitcode.Other || !strings.Contains(errOut, "`ha-install backup create "+file+"` makes one") {
		t.Errorf("without a backup: exit %d, %s", code, errOut)
	}
	good := putBackup(t, file, time.Now(), recipients)
	for _, args := range [][]string{{good}, {"--offline", file}, {"--identity", identity, good}, {"--identity", identity, "--offline", "--all", file}} {
		code, out, errOut := run(t, "", append([]string{"backup", "verify"}, args...)...)
		opened := strings.Contains(out, "secrets decrypted, CA matches")
		if code != 0 || !strings.HasPrefix(out, "intact   "+good) || opened != (args[0] == "--identity") {
			t.Errorf("%q: exit %d\n%s%s", args, code, out, errOut)
		}
	}
	// Unreachable hosts cause a warning, not a damaged verdict.
	if code, out, errOut := run(t, "", "backup", "verify", file); code != 0 || !strings.Contains(errOut, "no master reported its CA fingerprint") {
		t.Errorf("exit %d\n%s%s", code, out, errOut)
	}
	other := writeInventory(t, func(s string) string { return strings.Replace(s, "name: prod", "name: test", 1) })
	if err := os.CopyFS(filepath.Join(filepath.Dir(other), "backups", "test"), os.DirFS(filepath.Dir(good))); err != nil {
		t.Fatal(err)
	}
	if code, out, _ := run(t, "", "backup", "verify", "--offline", other); code != exitcode.Damaged || !strings.Contains(out, "other-cluster") {
		t.Errorf("another cluster's: exit %d\n%s", code, out)
	}
	snapshot := filepath.Join(good, backup.SnapshotFile)
	data, err := os.ReadFile(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(snapshot, data[:len(data)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errOut := run(t, "", "backup", "verify", "-o", "json", good)
	var seen struct{ Backups []backup.Report }
	if err := json.Unmarshal([]byte(out), &seen); err != nil || code != exitcode.Damaged || errOut != "" || len(seen.Backups) != 1 {
		t.Fatalf("exit %d, %v\n%s%s", code, err, out, errOut)
	}
	if r := seen.Backups[0]; r.Whole || len(r.Damage) != 1 || r.Damage[0].Kind != backup.SnapshotTruncated {
		t.Errorf("%+v", r)
	}
	if code, out, _ := run(t, "", "backup", "verify", good); code != exitcode.Damaged || !strings.Contains(out, "DAMAGED  "+good) || !strings.Contains(out, "(50 %)") {
		t.Errorf("exit %d\n%s", code, out)
	}
}

func TestBackupPrune(t *testing.T) {
	file := writeInventory(t, nil)
	now := time.Now()
	var all []string
	for i := range 4 {
		all = append(all, putBackup(t, file, now.Add(-time.Duration(i)*30*time.Hour), ""))
	}
	left := func() (n int) {
		for _, dir := range all {
			if _, err := os.Stat(dir); err == nil {
				n++
			}
		}
		return n
	}
	if code, out, errOut := run(t, "", "backup", "prune", "--keep", "2", "--dry-run", file); code != 0 || strings.Count(out, "would be deleted") != 2 || left() != 4 {
		t.Errorf("dry run: exit %d, %d are left\n%s%s", code, left(), out, errOut)
	}
	if code, out, errOut := run(t, "", "backup", "prune", "--keep-days", "3", file); code != 0 || strings.Count(out, "deleted") != 1 || left() != 3 {
		t.Errorf("exit %d, %d are left\n%s%s", code, left(), out, errOut)
	}
	code, out, errOut := run(t, "", "backup", "prune", "--keep", "1", "-o", "json", file)
	var rows struct{ Backups []backupcmd.PrunedRow }
	if err := json.Unmarshal([]byte(out), &rows); err != nil || code != 0 || left() != 1 || len(rows.Backups) != 3 || rows.Backups[0].Fate != "kept" || rows.Backups[2].Fate != "deleted" {
		t.Errorf("exit %d, %v, %d are left\n%s%s", code, err, left(), out, errOut)
	}
	if _, err := os.Stat(all[0]); err != nil {
		t.Errorf("the newest is gone: %v", err)
	}
}

func TestBackupCommandLines(t *testing.T) {
	file := writeInventory(t, nil)
	recipients, _ := recipientFiles(t)
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		args []string
		code int
		says string
	}{
		{"both recipients and a passphrase", []string{"create", "--recipients-file", recipients, "--passphrase-file", recipients, file}, exitcode.Usage, "passphrase-file"},
		{"an invalid recipient", []string{"create", "--recipient", "age1nobody", file}, exitcode.Usage, "recipient number 1 is not an age recipient (age1...)"},
		{"a passphrase on the command line", []string{"create", "--passphrase", "secret", file}, exitcode.Usage, "unknown flag: --passphrase"},
		{"an empty passphrase", []string{"create", "--passphrase-file", empty, file}, exitcode.Usage, "is empty; nothing was backed up"},
		{"no inventory", []string{"create"}, exitcode.Usage, "takes one inventory file"},
		{"hosts that do not answer", []string{"create", file}, exitcode.Unknown, "snapshot: refused: no voter can provide a snapshot"},
		{"nothing to keep", []string{"prune", file}, exitcode.Usage, "keep"},
		{"a negative number", []string{"prune", "--keep", "-1", file}, exitcode.Usage, "nothing was deleted"},
		{"--directory with a directory argument", []string{"list", "--directory", "x", t.TempDir()}, exitcode.Usage, "is a directory already"},
		{"no such verb", []string{"restore"}, exitcode.Usage, "unknown command"},
	} {
		code, _, errOut := run(t, "", append([]string{"backup"}, tt.args...)...)
		if code != tt.code || !strings.Contains(errOut, tt.says) {
			t.Errorf("%s: exit %d, want %d: %s", tt.name, code, tt.code, errOut)
		}
	}
	// A failed backup leaves no files.
	if left, err := filepath.Glob(filepath.Join(filepath.Dir(file), "backups", "prod", "*")); err != nil || len(left) > 0 {
		t.Errorf("%v, %v", left, err)
	}
}
