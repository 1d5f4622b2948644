package cmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/status"
)

const someRecipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

func withBackup(t *testing.T, fields string) *inventory.Cluster {
	t.Helper()
	text := strings.Replace(string(inventory.Example()), "name: example", "name: prod", 1)
	if fields != "" {
		text += "  backup:\n" + strings.ReplaceAll(fields, "age1...", someRecipient)
	}
	c, _, err := inventory.Parse("inventory.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestApplySaysWhatProductionLacks(t *testing.T) {
	for fields, want := range map[string]string{
		"":                   "scheduled backups, keys in backups, a copy outside the cluster",
		"    schedule: 6h\n": "keys in backups, a copy outside the cluster",
		"    recipients: [age1...]\n    copies: [{to: 's3://bucket'}]\n":                             "scheduled backups",
		"    schedule: 6h\n    recipients: [age1...]\n    copies: [{to: 'masters:///var/copies'}]\n": "a copy outside the cluster",
	} {
		said := productionLacks(withBackup(t, fields))
		if !strings.Contains(said, "lacks: "+want+"\n") {
			t.Errorf("%q: %q, want %s", fields, said, want)
		}
		if _, lines, _ := strings.Cut(said, "again:\n"); !strings.Contains(fields, "masters") && productionLacks(withBackup(t, fields+lines)) != "" {
			t.Errorf("%q: something is lacking after adding\n%s", fields, lines)
		}
	}
}

func TestStatusWarnsWithoutAnyBackup(t *testing.T) {
	empty, used, saved := t.TempDir(), t.TempDir(), t.TempDir()
	putBackup(t, filepath.Join(saved, "inventory.yaml"), time.Now(), "")
	if err := os.MkdirAll(filepath.Join(used, "backups", "prod", "2026-11-23T04-05-06Z"), 0o700); err != nil {
		t.Fatal(err)
	}
	running := status.Status{Quorum: quorum.Verdict{State: quorum.Pass}}
	timers := running
	timers.Backups = &status.ScheduledBackups{}
	for _, row := range []struct {
		name, fields, base string
		st                 status.Status
		want               int
	}{
		{"none anywhere", "", empty, running, 1},
		{"a directory without a backup's files", "", used, running, 1},
		{"one is beside the inventory", "", saved, running, 0},
		{"the masters have a schedule", "", empty, timers, 0},
		{"a schedule that is not installed has its own warning", "    schedule: 6h\n", empty, running, 0},
		{"the masters could not be asked", "", empty, status.Status{Quorum: quorum.Verdict{State: quorum.Unknown}}, 0},
	} {
		if st := warnWithoutBackup(row.st, withBackup(t, row.fields), row.base); len(st.Warnings) != row.want || st.State != row.st.State {
			t.Errorf("%s: %s, %q", row.name, st.State, st.Warnings)
		}
	}
}
