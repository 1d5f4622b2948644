package inventory

import (
	"strings"
	"testing"
	"time"

	"filippo.io/age"
)

const aRecipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

func TestBackup(t *testing.T) {
	with := func(fields string) string { return "  backup: {" + fields + "}\n  software:\n" }
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	postQuantum := hybrid.Recipient().String()
	for _, r := range []row{
		{name: "a post-quantum recipient", with: with("schedule: 6h, recipients: [" + postQuantum + "]")},
		{name: "recipients of both kinds", with: with("recipients: [" + aRecipient + ", " + postQuantum + "]"),
			want: "f:26:12: warning: spec.backup.recipients: one of these keys is classic, so the post-quantum ones (age1pq1...) do not protect the backups from a quantum computer; each key opens the backups; list only post-quantum keys if you need that protection"},
		{name: "a schedule", with: with("schedule: 6h, recipients: [" + aRecipient + "]")},
		{name: "a schedule without recipients", with: with("schedule: 6h")},
		{name: "recipients alone", with: with("recipients: [" + aRecipient + "]")},
		{name: "no duration", with: with("schedule: daily, recipients: [" + aRecipient + "]"),
			want: `f:26:22: spec.backup.schedule: "daily" is not a duration; want a time between backups, such as 6h or 24h: from 1m to 744h, in whole seconds; or a cron expression, such as "0 2 * * *"; or off`},
		{name: "too short, and nothing kept", with: with("schedule: 30s, keep: 0, recipients: [" + aRecipient + "]"),
			want: `f:26:22: spec.backup.schedule: 30s is not a supported interval; want a time between backups, such as 6h or 24h: from 1m to 744h, in whole seconds
f:26:33: spec.backup.keep: 0 backups; want 1 or more`},
		{name: "what to keep, without a schedule", with: with("log: true, keepDays: 3, keep: 3")},
		{name: "off, and the other fields stay", with: with("schedule: off, log: true, keepDays: 3, keep: 3")},
		{name: "copies that only this machine can send", with: with(`copies: [{to: "sftp://nas/backups"}, {to: "masters:///var/lib/ha-install/x"}]`)},
		{name: "no days", with: with("keepDays: 0"), want: `f:26:22: spec.backup.keepDays: 0 days; want 1 to 3650`},
		{name: "recipients that are none", with: with("schedule: 6h, recipients: [AGE-SECRET-KEY-1ABC, age1x]"),
			want: `f:26:39: spec.backup.recipients[0]: a secret key; want the public key, age1...; keep the secret key out of this file
f:26:60: spec.backup.recipients[1]: not an age recipient; want the public key that age-keygen prints, age1...`},
	} {
		r.old = "  software:\n"
		r.run(t)
	}
}

func TestBackupDefaults(t *testing.T) {
	c := mustParse(t, "f", edit(t, base, "  software:\n", "  backup: {schedule: 90m, recipients: ["+aRecipient+"]}\n  software:\n"))
	if b := c.Spec.Backup; b.Keep != DefaultBackupKeep || b.Every() != 90*time.Minute {
		t.Errorf("%+v", b)
	}
	if strings.Contains(string(schemaBytes(t)), "backupSource") {
		t.Error("the schema exposes an internal field")
	}
}
