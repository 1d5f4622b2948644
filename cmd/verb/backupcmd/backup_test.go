package backupcmd

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	agelib "filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// TestWhoCanOpenTheKeys: every verb encrypts for the inventory's recipients, unless
// a flag names others.
func TestWhoCanOpenTheKeys(t *testing.T) {
	recipient := func() string {
		id, err := agelib.GenerateHybridIdentity()
		if err != nil {
			t.Fatal(err)
		}
		return id.Recipient().String()
	}
	named, other := recipient(), recipient()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(other+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name      string
		inventory []string
		args      []string
		want      string
	}{
		{"nobody", nil, nil, ""},
		{"the inventory's", []string{named}, nil, named},
		{"a flag's", nil, []string{"--recipient", other}, other},
		{"a flag's, not the inventory's", []string{named}, []string{"--recipient", other}, other},
		{"a file's, not the inventory's", []string{named}, []string{"--recipients-file", file}, other},
		{"a passphrase's, not the inventory's", []string{named}, []string{"--passphrase-file", file}, "passphrase"},
	} {
		var f SnapshotFlags
		c := &cobra.Command{}
		f.Add(c)
		if err := c.ParseFlags(row.args); err != nil {
			t.Fatal(err)
		}
		o, err := f.Options(&inventory.Cluster{Spec: inventory.Spec{Backup: inventory.Backup{Recipients: row.inventory}}}, "/base")
		if err != nil || o.Directory != "/base/backups" || o.Seal.None() != (row.want == "") {
			t.Errorf("%s: %+v, %v", row.name, o, err)
		}
		if row.want == "" {
			continue
		}
		d, err := backup.In(t.TempDir(), "prod").Begin(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		keys, err := d.WriteKeys([]templates.File{templates.EncryptionFile(nil)}, o.Seal)
		if err != nil || strings.Join(keys.SealedFor, ",") != row.want {
			t.Errorf("%s: sealed for %q, want %s: %v", row.name, keys.SealedFor, row.want, err)
		}
		d.Close()
	}
}

func TestBackupTable(t *testing.T) {
	at := time.Date(2026, 11, 23, 4, 5, 6, 0, time.UTC)
	rows := []BackupRow{
		{Path: "/b/prod/2026-11-23T04-05-06Z", Cluster: "prod", Time: at, Age: units.Seconds(42 * time.Second), Bytes: 34_000_000, Revision: 18234, Keys: 812, Quorum: true, Secrets: true, Verified: at, History: 0x5ba5e, Master: "cp-2", EncryptedWith: &[]string{"key-5d41402abc4b", "key1"}},
		{Path: "/b/prod/2026-11-22T04-05-06Z", Cluster: "prod", Time: at, Age: units.Seconds(24 * time.Hour), Bytes: 33_000_000, Revision: 17000, Keys: 800, Verified: at},
		{Path: "/b/prod/2026-10-01T04-05-06Z", Err: "it was changed after it was written"},
	}
	found := []FoundRow{
		{BackupRow: rows[0], Places: []PlaceRow{{Place: thisMachine}, {Place: "cp-1"}, {Place: "s3://bucket", Damage: "snapshot.db is missing"}}},
		{BackupRow: rows[1], Places: []PlaceRow{{Place: "cp-2", BeforeChange: true}}},
		{BackupRow: rows[2], Places: []PlaceRow{{Place: thisMachine, Damage: rows[2].Err}}},
	}
	var out bytes.Buffer
	if err := renderBackups(&out, "/b/prod", found); err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(out.String(), at.Local().Format(time.DateTime), "2026-11-23 04:05:06") // wherever this is run
	golden.Check(t, "backup-list.txt", []byte(text))
}

func TestCopiesTables(t *testing.T) {
	var out bytes.Buffer
	kept := []LocationRow{{Place: "s3://bucket/prefix", Backups: []BackupRow{
		{Path: "prod/2026-11-23T04-05-06Z", Bytes: 34_000_000, Revision: 18234, Keys: 812, Quorum: true, Secrets: true},
		{Path: "prod/2026-11-22T04-05-06Z", Err: "it was changed after it was written"},
	}}, {Place: "sftp://backup@nas/srv"}, {Place: "sftp://backup@away/srv", Err: "x"}}
	pruned := []prunedCopyRow{{"s3://bucket/prefix", PrunedRow{Path: "prod/2026-11-22T04-05-06Z", Fate: "deleted", Why: "older than what is to be kept"}}}
	if err := renderLocations(&out, kept); err != nil {
		t.Fatal(err)
	}
	if err := renderPrunedCopies(&out, pruned); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "backup-copies.txt", out.Bytes())
}
