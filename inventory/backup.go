package inventory

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Backup configures scheduled etcd backups and where copies go.
type Backup struct {
	// Schedule is the interval between backups, such as 6h or 24h. One master takes
	// each backup. Default: no scheduled backups.
	Schedule string `json:"schedule,omitempty"`
	// Keep is how many complete backups each master keeps; default 7. Masters take
	// turns, so three masters keep three times as many in total.
	Keep int `json:"keep,omitempty"`
	// Recipients are age public keys (age1...). Every backup encrypts the cluster's keys
	// to them, unless flags name others. Without recipients, backups contain no keys.
	Recipients []string `json:"recipients,omitempty"`
	// Copies lists the destinations of each finished backup. With a schedule, the
	// masters receive the credentials and upload their backups themselves.
	Copies []BackupCopy `json:"copies,omitempty"`
}

const (
	// DefaultBackupKeep is how many scheduled backups a master keeps.
	DefaultBackupKeep = 7
	// Bounds of Backup.Schedule.
	shortestSchedule = time.Minute
	longestSchedule  = 31 * 24 * time.Hour
)

// Every is the time between two scheduled backups; 0 for none.
func (b Backup) Every() time.Duration {
	d, _ := time.ParseDuration(b.Schedule) // Parse has validated it
	return d
}

// BetweenMasters reports whether masters send scheduled backups to each other.
func (b Backup) BetweenMasters() bool {
	return b.Schedule != "" && slices.ContainsFunc(b.Copies, func(c BackupCopy) bool {
		at, err := c.Destination()
		return err == nil && at.Scheme == CopyMasters
	})
}

func (v *validator) backup() {
	b := v.c.Spec.Backup
	if v.Given("spec.backup.schedule") {
		const want = "want a time between backups, such as 6h or 24h: from 1m to 744h, in whole seconds"
		switch d, err := time.ParseDuration(b.Schedule); {
		case err != nil:
			v.err("spec.backup.schedule", strictyaml.Quote(b.Schedule)+" is not a duration", want)
		case d < shortestSchedule, d > longestSchedule, d%time.Second != 0:
			v.err("spec.backup.schedule", b.Schedule+" is not a supported interval", want)
		}
	} else if v.Given("spec.backup.keep") {
		v.err("spec.backup.keep", "has no effect without a schedule", "set spec.backup.schedule, too")
	}
	if v.Given("spec.backup.keep") && b.Keep < 1 {
		v.err("spec.backup.keep", fmt.Sprintf("%d backups", b.Keep), "want 1 or more")
	}
	for i, r := range b.Recipients { // not quoted: it may be a secret key by mistake
		at := fmt.Sprintf("spec.backup.recipients[%d]", i)
		if strings.HasPrefix(r, "AGE-SECRET-KEY-") {
			v.err(at, "a secret key", "want the public key, age1...; keep the secret key out of this file")
		} else if _, err := age.ParseRecipients(strings.NewReader(r)); err != nil || strings.ContainsAny(r, "\n\r") {
			v.err(at, "not an age recipient", "want the public key that age-keygen prints, age1...")
		}
	}
	if b.Schedule != "" {
		v.scheduledCopies()
	}
	if b.Schedule != "" && len(b.Recipients) == 0 {
		v.warn("spec.backup", "scheduled backups will hold no keys: neither the CA set nor the encryption-at-rest key", "list age recipients in spec.backup.recipients")
	}
}
