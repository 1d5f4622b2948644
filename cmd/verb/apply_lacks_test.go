package verb

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/judge"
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
		"":                    "a copy outside the cluster",
		"    schedule: 6h\n":  "a copy outside the cluster",
		"    schedule: off\n": "scheduled backups, a copy outside the cluster",
		"    schedule: off\n    copies: [{to: 's3://bucket', credentialsFile: keys}]\n": "scheduled backups",
		"    copies: [{to: 'masters:///var/copies'}]\n":                                 "a copy outside the cluster",
		"    copies: [{to: 's3://bucket'}]\n":                                           "a copy outside the cluster",
	} {
		said := productionLacks(withBackup(t, fields))
		if !strings.Contains(said, "lacks: "+want+"\n") {
			t.Errorf("%q: %q, want %s", fields, said, want)
		}
		_, lines, _ := strings.Cut(said, "again:\n")
		kept := slices.DeleteFunc(slices.Collect(strings.Lines(fields)), func(line string) bool {
			field, _, _ := strings.Cut(line, ":")
			return strings.Contains(lines, field+":")
		})
		if productionLacks(withBackup(t, strings.Join(kept, "")+lines)) != "" {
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
	const off = "    schedule: off\n"
	timers := running
	timers.Backups = &judge.Backups{}
	for _, row := range []struct {
		name, fields, base string
		st                 status.Status
		want               int
	}{
		{"none anywhere", off, empty, running, 1},
		{"a directory without a backup's files", off, used, running, 1},
		{"one is beside the inventory", off, saved, running, 0},
		{"the masters have a schedule", off, empty, timers, 0},
		{"a schedule that is not installed has its own warning", "    schedule: 6h\n", empty, running, 0},
		{"the masters could not be asked", off, empty, status.Status{Quorum: quorum.Verdict{State: quorum.Unknown}}, 0},
	} {
		if st := warnWithoutBackup(row.st, withBackup(t, row.fields), row.base); len(st.Warnings) != row.want || st.State != row.st.State {
			t.Errorf("%s: %s, %q", row.name, st.State, st.Warnings)
		}
	}
}

func TestApplySaysInOneLineThatNobodyIsTold(t *testing.T) {
	c := withBackup(t, "")
	if said := strings.TrimSpace(alertsLack(c)); !strings.Contains(said, "spec.alerts") || strings.Contains(said, "\n") {
		t.Errorf("without alerts: %q", said)
	}
	c.Spec.Alerts.Heartbeat = &inventory.Heartbeat{URLFile: "url"}
	if said := alertsLack(c); said != "" {
		t.Errorf("with a heartbeat: %q", said)
	}
}
