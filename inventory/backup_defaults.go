package inventory

import (
	"encoding/json"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Defaults of spec.backup.
const (
	DefaultBackupSchedule = "24h"
	// DefaultBackupKeep is how many scheduled backups a master keeps.
	DefaultBackupKeep = 7
	// DefaultBackupDays is Backup.Daily for an inventory that says nothing on what to keep.
	DefaultBackupDays = 7
	// ScheduleOff is the schedule that turns the masters' backups and their log off.
	ScheduleOff = "off"
)

// backupOrigin remembers what Backup's fields no longer show once they have their defaults.
type backupOrigin struct {
	off                                      bool
	scheduleOmitted, keepOmitted, logOmitted bool
}

// setDefaults makes the fields say what the masters do: Schedule is "" and Log is false if they take no backups.
func (b *Backup) setDefaults(s *strictyaml.Source, adopted bool) {
	b.origin = backupOrigin{
		off:             b.Schedule == ScheduleOff,
		scheduleOmitted: !s.Given("spec.backup.schedule"),
		keepOmitted:     !s.Given("spec.backup.keep"),
		logOmitted:      !s.Given("spec.backup.log"),
	}
	switch {
	case b.origin.off:
		b.Schedule, b.Log = "", false
	case adopted && b.origin.scheduleOmitted: // its owner may have backups of another kind
	default:
		fill(s, "spec.backup.schedule", &b.Schedule, DefaultBackupSchedule)
		fill(s, "spec.backup.keep", &b.Keep, DefaultBackupKeep)
		fill(s, "spec.backup.log", &b.Log, true)
	}
}

// MarshalJSON leaves out the defaults, because each means something else once it is written.
func (b Backup) MarshalJSON() ([]byte, error) {
	type fields Backup // without this method
	written := struct {
		fields
		Log *bool `json:"log,omitempty"`
	}{fields: fields(b)}
	switch {
	case b.IsOff():
		written.Schedule = ScheduleOff
	case b.ByDefault():
		written.Schedule = ""
	}
	if b.keepsByDefault() {
		written.Keep = 0
	}
	if logsByDefault := b.origin.logOmitted && b.Log; b.Schedule != "" && !logsByDefault {
		written.Log = &b.Log
	}
	return json.Marshal(written)
}

// IsOff reports whether the inventory says "schedule: off". An adopted cluster has no schedule without that.
func (b Backup) IsOff() bool { return b.origin.off && b.Schedule == "" }

// ByDefault reports whether the masters take backups although the inventory names no schedule.
func (b Backup) ByDefault() bool {
	return b.origin.scheduleOmitted && b.Schedule == DefaultBackupSchedule
}

func (b Backup) keepsByDefault() bool { return b.origin.keepOmitted && b.Keep == DefaultBackupKeep }

// Daily is the number of days of which the masters keep one backup each, beside the newest Keep.
func (b Backup) Daily() int {
	if b.keepsByDefault() && b.KeepDays == 0 {
		return DefaultBackupDays
	}
	return 0
}

// WhyNotFromMasters says why the masters leave out a destination, or returns "". They leave out none of a written
// schedule, which refuses such destinations or has asked for this machine's credentials.
func (b Backup) WhyNotFromMasters(c BackupCopy) string {
	at, err := c.Destination()
	switch {
	case err != nil || !b.ByDefault():
		return ""
	case at.Scheme == CopyS3 && c.CredentialsFile == "":
		return "the inventory names no credentialsFile for it"
	case strings.HasPrefix(c.Endpoint, "http://"):
		return "its endpoint is an address of this machine"
	case at.Scheme == CopySFTP && len(c.SSH.IdentityFiles) == 0:
		return "the inventory names no ssh.identityFiles for it"
	case c.SSH.Bastion != nil && c.SSH.Bastion.Address != NoBastion:
		return "they cannot use a bastion"
	case at.Scheme == CopyMasters && strings.HasPrefix(at.Dir+"/", stateDir):
		return stateDir + " is reserved for ha-install's own files"
	}
	return ""
}

func canonicalSchedule(text string) string {
	switch strings.ToLower(text) {
	case ScheduleOff, "false", "no", "none", "never", "disabled":
		return ScheduleOff
	}
	return text
}
