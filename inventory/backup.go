package inventory

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory/duration"
	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Backup configures scheduled etcd backups and where copies go.
type Backup struct {
	// When the masters take a backup. Write an interval from 1m to 744h, such as 6h, or a cron expression
	// in UTC, such as "0 2 * * *". Write off for neither scheduled backups nor a log. Default: 24h; an
	// adopted cluster has no schedule.
	Schedule string `json:"schedule,omitempty"`
	// How many scheduled backups each master keeps, and how many stay at each destination in copies.
	// Without keep and keepDays, one backup of each of the last 7 days stays too. Default: 7.
	Keep int `json:"keep,omitempty"`
	// Scheduled backups also stay for this many days, however many they are, and with them the log. Default:
	// only keep counts.
	KeepDays int `json:"keepDays,omitempty"`
	// Whether the masters record every change between the scheduled backups, and send that log to the
	// destinations in copies. With it, restore --at goes back to any moment. Default: true.
	Log bool `json:"log,omitempty"`
	// Further public keys of age (age1...) that open every backup. The cluster's own identity, which apply
	// makes, always does. Default: only that identity.
	Recipients []string `json:"recipients,omitempty"`
	// The destinations to which each backup is copied. The masters get the credentials, and upload their
	// backups themselves. Unless schedule is written, they get only the credentials that an entry names.
	// Default: no copies.
	Copies []BackupCopy `json:"copies,omitempty"`

	origin backupOrigin
}

const (
	// Bounds of Backup.Schedule.
	shortestSchedule = time.Minute
	longestSchedule  = 31 * 24 * time.Hour
	longestKeepDays  = 3650
)

// Every is the time between two scheduled backups; 0 for none. For a cron expression it is the
// longest such time.
func (b Backup) Every() time.Duration {
	if calendar, err := ParseCalendar(b.Cron()); err == nil {
		return calendar.longestGap()
	}
	d, _ := duration.Parse(b.Schedule) // Parse has validated it
	return d
}

// Cron returns the schedule if it is written as a cron expression, and otherwise "".
func (b Backup) Cron() string {
	if fields := strings.Fields(b.Schedule); len(fields) > 1 || strings.HasPrefix(b.Schedule, "@") {
		return strings.Join(fields, " ")
	}
	return ""
}

// NeedsReceivePort reports whether the inventory asks by name that masters send scheduled backups to each other.
// Otherwise they only try to, and each takes its own backup if it cannot.
func (b Backup) NeedsReceivePort() bool {
	return b.Schedule != "" && !b.ByDefault() && slices.ContainsFunc(b.Copies, func(c BackupCopy) bool {
		at, err := c.Destination()
		return err == nil && at.Scheme == CopyMasters
	})
}

func (v *validator) backup() {
	b := v.c.Spec.Backup
	switch {
	case b.IsOff(), b.ByDefault():
	case v.Given("spec.backup.schedule"):
		v.schedule(b)
		v.scheduledCopies()
	default:
		v.unscheduled(b)
	}
	if v.Given("spec.backup.keep") && b.Keep < 1 {
		v.err("spec.backup.keep", fmt.Sprintf("%d backups", b.Keep), "want 1 or more")
	}
	if v.Given("spec.backup.keepDays") && (b.KeepDays < 1 || b.KeepDays > longestKeepDays) {
		v.err("spec.backup.keepDays", fmt.Sprintf("%d days", b.KeepDays), fmt.Sprintf("want 1 to %d", longestKeepDays))
	}
	v.recipients(b.Recipients)
}

// unscheduled refuses the fields that an adopted cluster would ignore.
func (v *validator) unscheduled(b Backup) {
	for field, set := range map[string]bool{"keep": v.Given("spec.backup.keep"), "keepDays": v.Given("spec.backup.keepDays"), "log": b.Log} {
		if set {
			v.err("spec.backup."+field, "has no effect, because an adopted cluster has no schedule by default", "set spec.backup.schedule, too")
		}
	}
}

func (v *validator) schedule(b Backup) {
	const (
		path     = "spec.backup.schedule"
		interval = "want a time between backups, such as 6h or 24h: from 1m to 744h, in whole seconds"
		cron     = `five cron fields in UTC, such as "0 2 * * *" (minute, hour, day of month, month, day of week from 0 to 6)`
	)
	if b.Cron() != "" {
		switch calendar, err := ParseCalendar(b.Cron()); {
		case err != nil:
			v.err(path, fmt.Sprintf("%s is not a supported cron expression: %v", strictyaml.Quote(b.Schedule), err), "want an interval such as 6h, or "+cron)
		case calendar.longestGap() > longestSchedule:
			v.err(path, fmt.Sprintf("%s leaves %d days between two backups", strictyaml.Quote(b.Schedule), calendar.longestGap()/day), "want a backup at least every 31 days")
		}
		return
	}
	switch d, err := duration.Parse(b.Schedule); {
	case err != nil:
		v.err(path, strictyaml.Quote(b.Schedule)+" is not a duration", interval+`; or a cron expression, such as "0 2 * * *"; or off`)
	case d < shortestSchedule, d > longestSchedule, d%time.Second != 0:
		v.err(path, b.Schedule+" is not a supported interval", interval)
	}
}

// recipients quotes no key, because it may be a secret one by mistake.
func (v *validator) recipients(keys []string) {
	var kinds []bool // of the valid ones: post-quantum or not
	for i, r := range keys {
		at := fmt.Sprintf("spec.backup.recipients[%d]", i)
		_, err := age.ParseRecipients(strings.NewReader(r)) //nolint:staticcheck // classic keys must go on working
		if strings.HasPrefix(r, "AGE-SECRET-KEY-") {
			v.err(at, "a secret key", "want the public key, age1...; keep the secret key out of this file")
		} else if err != nil || strings.ContainsAny(r, "\n\r") {
			v.err(at, "not an age recipient", "want the public key that age-keygen prints, age1...")
		} else {
			kinds = append(kinds, strings.HasPrefix(r, "age1pq1"))
		}
	}
	if len(slices.Compact(kinds)) > 1 {
		v.warn("spec.backup.recipients", "one of these keys is classic, so the post-quantum ones (age1pq1...) do not protect the backups from a quantum computer",
			"each key opens the backups; list only post-quantum keys if you need that protection")
	}
}
