package inventory

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func backupOf(t *testing.T, lines string) Backup {
	t.Helper()
	return mustParse(t, "f", edit(t, base, "  software:\n", lines+"\n  software:\n")).Spec.Backup
}

func TestWhatTheMastersDoByDefault(t *testing.T) {
	type does struct {
		every       time.Duration
		keep, daily int
		log, off    bool
	}
	const day = 24 * time.Hour
	for fields, want := range map[string]does{
		"":                            {every: day, keep: 7, daily: 7, log: true},
		"schedule: 24h":               {every: day, keep: 7, daily: 7, log: true},
		"schedule: 1h":                {every: time.Hour, keep: 7, daily: 7, log: true},
		"keep: 7":                     {every: day, keep: 7, log: true},
		"keepDays: 3":                 {every: day, keep: 7, log: true},
		"log: false":                  {every: day, keep: 7, daily: 7},
		"schedule: 6h, log: false":    {every: 6 * time.Hour, keep: 7, daily: 7},
		"schedule: 6h, log: true":     {every: 6 * time.Hour, keep: 7, daily: 7, log: true},
		"schedule: off":               {off: true},
		`schedule: "off"`:             {off: true},
		"schedule: false":             {off: true},
		"schedule: Off, log: true":    {off: true},
		"schedule: none, keepDays: 2": {off: true},
	} {
		b := backupOf(t, "  backup: {"+fields+"}")
		if got := (does{b.Every(), b.Keep, b.Daily(), b.Log, b.IsOff()}); got != want || b.ByDefault() == strings.Contains(fields, "schedule") {
			t.Errorf("%q: %+v, want %+v; by default: %t", fields, got, want, b.ByDefault())
		}
		written, err := json.Marshal(b)
		if err != nil {
			t.Fatal(err)
		}
		again := backupOf(t, "  backup: "+string(written))
		if got := (does{again.Every(), again.Keep, again.Daily(), again.Log, again.IsOff()}); got != want || again.ByDefault() != b.ByDefault() {
			t.Errorf("%q is written as %s, which means %+v", fields, written, got)
		}
	}
}

func TestAnAdoptedClusterHasNoScheduleUntilItNamesOne(t *testing.T) {
	parse := func(fields string) (*Cluster, error) {
		text := "apiVersion: " + APIVersion + `
kind: Cluster
metadata: {name: old}
spec:
  adopted: {}
  kubernetes: {version: v1.36.3}
  endpoint: {host: 192.0.2.10}
  hosts: [{name: cp-1, role: control-plane, address: 192.0.2.11}]
  backup: {` + fields + "}\n"
		c, _, err := Parse("f", []byte(text))
		return c, err
	}
	for fields, scheduled := range map[string]bool{"": false, "log: false": false, "schedule: 6h": true} {
		c, err := parse(fields)
		if err != nil {
			t.Fatal(err)
		}
		if b := c.Spec.Backup; b.Every() > 0 != scheduled || b.Log != scheduled || b.IsOff() {
			t.Errorf("%q: %+v", fields, b)
		}
	}
	for _, fields := range []string{"keep: 3", "keepDays: 3", "log: true"} {
		if _, err := parse(fields); err == nil || !strings.Contains(err.Error(), "set spec.backup.schedule") {
			t.Errorf("%q: %v", fields, err)
		}
	}
}

func TestTheDefaultScheduleUsesOnlyCredentialsThatAreNamed(t *testing.T) {
	for entry, why := range map[string]string{
		`to: "s3://bucket", credentialsFile: keys`:                                           "",
		`to: "sftp://nas/dir", ssh: {identityFiles: [key]}`:                                  "",
		`to: "masters:///var/backups"`:                                                       "",
		`to: "s3://bucket"`:                                                                  "credentialsFile",
		`to: "s3://bucket", credentialsFile: keys, endpoint: "http://127.0.0.1:9000"`:        "this machine",
		`to: "sftp://nas/dir"`:                                                               "identityFiles",
		`to: "sftp://nas/dir", ssh: {identityFiles: [key], bastion: {address: 203.0.113.1}}`: "bastion",
		`to: "masters:///var/lib/ha-install/copies"`:                                         "reserved",
	} {
		b := backupOf(t, "  backup: {copies: [{"+entry+"}]}")
		if got := b.WhyNotFromMasters(b.Copies[0]); (got == "") != (why == "") || !strings.Contains(got, why) || b.NeedsReceivePort() {
			t.Errorf("%s: %q, want %q; needs the port: %t", entry, got, why, b.NeedsReceivePort())
		}
	}
	b := backupOf(t, `  backup: {schedule: 24h, copies: [{to: "s3://bucket"}, {to: "masters:///var/backups"}]}`)
	if why := b.WhyNotFromMasters(b.Copies[0]); why != "" || !b.NeedsReceivePort() {
		t.Errorf("with a written schedule: %q; needs the port: %t", why, b.NeedsReceivePort())
	}
}
