package verb

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// putBackupOf writes a backup of one history into the store of prod below dir.
func putBackupOf(t *testing.T, dir string, at time.Time, m backup.Manifest, objects ...snapdb.Object) string {
	t.Helper()
	d, err := backup.In(dir, "prod").Begin(at)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	m.Cluster, m.Quorum, m.Verdict = "prod", true, quorum.Pass
	if m.Snapshot, err = d.WriteSnapshot(t.Context(), bytes.NewReader(snapdb.Sent(snapdb.DatabaseWith(t, 50, objects, nil, 1))), nil); err != nil {
		t.Fatal(err)
	}
	path, err := d.Commit(m)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var ofSpareHosts = backup.Manifest{ClusterID: 0x5ba5e, From: "spare-1", Members: []backup.Member{{PeerURL: "https://192.0.2.77:2380"}}}

func TestPruneSparesANamesakeOnOtherHosts(t *testing.T) {
	there := t.TempDir()
	file, _ := copyTo(t, sshd.New(t, sshd.Options{}), there)
	var theirs []string
	now := time.Now() // a backup and its copy have one name
	for _, dir := range []string{there, filepath.Join(filepath.Dir(file), "backups")} {
		putBackupOf(t, dir, now, backup.Manifest{ClusterID: 1})
		theirs = append(theirs, putBackupOf(t, dir, now.Add(-time.Hour), ofSpareHosts))
	}
	if code, out, _ := run(t, "", "backup", "list", "--copies", file); code != 0 || strings.Count(out, "5ba5e (spare-1)") != 2 {
		t.Errorf("exit %d\n%s", code, out)
	}
	for _, flags := range [][]string{nil, {"--history", "5ba5e"}} {
		code, out, errOut := run(t, "", append([]string{"backup", "prune", "--keep", "1", file}, flags...)...)
		for _, path := range theirs {
			if kept := backup.Read(path).Err == nil; code != 0 || kept != (flags == nil) {
				t.Errorf("%q: exit %d, %s is kept: %t\n%s%s", flags, code, path, kept, out, errOut)
			}
		}
	}
}

func TestARenamedBackupIsCopiedUnderItsTime(t *testing.T) {
	there := t.TempDir()
	file, _ := copyTo(t, sshd.New(t, sshd.Options{}), there)
	made := putBackup(t, file, time.Now(), "")
	if err := os.Rename(made, filepath.Join(filepath.Dir(made), "before-upgrade")); err != nil {
		t.Fatal(err)
	}
	code, out, errOut := run(t, "", "backup", "copy", file, "before-upgrade")
	if e := backup.Read(filepath.Join(there, "prod", filepath.Base(made))); code != 0 || e.Err != nil {
		t.Errorf("exit %d, %v\n%s%s", code, e.Err, out, errOut)
	}
}

// The proof reads the newest copy at the destination, although this machine has the same backup intact.
func TestTheProofReadsTheCopy(t *testing.T) {
	there, server := t.TempDir(), sshd.New(t, sshd.Options{})
	file, url := copyTo(t, server, there)
	_, identity := recipientFiles(t)
	prove := []string{"backup", "verify", "--prove", "--offline", "--bundle", "/none", "-o", "json", "--identity", identity, file}
	putBackupOf(t, there, time.Now().Add(time.Hour), ofSpareHosts)
	made := putBackup(t, file, time.Now(), "")
	if code, _, errOut := run(t, "", "backup", "copy", file); code != 0 {
		t.Fatal(errOut)
	}
	sealed, _ := filepath.Glob(filepath.Join(there, "prod", filepath.Base(made), "snapshot.*.age")) // the pattern is valid
	if len(sealed) != 1 {
		t.Fatalf("the copy has %q", sealed)
	}
	if err := os.Truncate(sealed[0], 300); err != nil {
		t.Fatal(err)
	}
	code, out, errOut := run(t, "", prove...)
	var result backupcmd.VerifyOutput
	if err := json.Unmarshal([]byte(out), &result); err != nil || code != exitcode.Damaged || result.Proof.Passed || result.Proof.Place != url {
		t.Errorf("a truncated copy: exit %d, %v\n%s%s", code, err, out, errOut)
	}
	server.Close()
	if code, _, errOut := run(t, "", prove...); code != exitcode.Copies {
		t.Errorf("a destination that is down: exit %d, %s", code, errOut)
	}
}

func TestDeletionsInABackup(t *testing.T) {
	namespace := func(name, metadata string) snapdb.Object {
		return snapdb.Object{Key: []byte("/registry/namespaces/" + name), Value: []byte(`{"metadata": {` + metadata + `}}`)}
	}
	const dying = `"deletionTimestamp": "2026-11-23T12:00:00Z"`
	made := putBackupOf(t, t.TempDir(), time.Now(), backup.Manifest{}, namespace("shop", ""), namespace("blog", ""), namespace("shop", dying))
	code, out, errOut := run(t, "", "backup", "objects", "--deleted", "--from", made)
	if row := "2026-11-23 12:00:00Z 53 - namespaces/shop terminating"; code != 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), row) {
		t.Errorf("exit %d\n%s%s", code, out, errOut)
	}
	if code, out, _ := run(t, "", "backup", "objects", "--deleted", "-n", "blog", "--from", made); code != 0 || !strings.HasPrefix(out, "no deletion in") {
		t.Errorf("exit %d\n%s", code, out)
	}
	for _, args := range [][]string{{"--deleted"}, {"--deleted", "--from", made, "pods"}, {"--before-deletion", "--from", made}} {
		if code, _, errOut := run(t, "", append([]string{"backup", "objects"}, args...)...); code != exitcode.Usage {
			t.Errorf("%q: exit %d, %s", args, code, errOut)
		}
	}
}

// The trial may run at production's addresses, in a network of its own.
func TestATrialLeavesProductionsDestinationAlone(t *testing.T) {
	there := t.TempDir()
	file, _ := copyTo(t, sshd.New(t, sshd.Options{}), there)
	here := filepath.Join(filepath.Dir(file), "backups")
	var production []string
	for i, dir := range []string{there, there, here} {
		production = append(production, putBackupOf(t, dir, time.Now().Add(-time.Duration(1+i)*time.Hour), backup.Manifest{ClusterID: 1}))
	}
	putBackupOf(t, here, time.Now(), backup.Manifest{ClusterID: 2}, snapdb.Object{Key: []byte("/registry" + backup.TrialKey), Value: []byte("{}")})
	for _, args := range [][]string{{"backup", "copy", file}, {"backup", "prune", "--keep", "1", file}} {
		if code, out, errOut := run(t, "", args...); code != 0 || !strings.Contains(errOut, "trial restore") {
			t.Errorf("%q: exit %d\n%s%s", args, code, out, errOut)
		}
	}
	if all, err := backup.In(there, "prod").List(); err != nil || len(all) != 2 {
		t.Errorf("the destination has %d backups, %v", len(all), err)
	}
	for _, path := range production {
		if err := backup.Read(path).Err; err != nil {
			t.Error(err)
		}
	}
}
