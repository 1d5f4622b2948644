package verb

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// productionLacks names what the inventory lacks to survive the loss of all masters, with the
// lines to add. It returns "" if that is nothing.
func productionLacks(c *inventory.Cluster) string {
	b := c.Spec.Backup
	elsewhere := slices.ContainsFunc(b.Copies, func(to inventory.BackupCopy) bool {
		at, err := to.Destination()
		return err == nil && at.Scheme != inventory.CopyMasters && b.WhyNotFromMasters(to) == ""
	})
	var lacks []string
	var lines string
	for _, part := range []struct {
		has         bool
		what, lines string
	}{
		{b.Schedule != "", "scheduled backups", `schedule: "0 2 * * *"   # every night at 02:00 UTC`},
		{elsewhere, "a copy outside the cluster", `copies: [{to: "s3://bucket/prefix", credentialsFile: s3-credentials}]`},
	} {
		if !part.has {
			lacks, lines = append(lacks, part.what), lines+"    "+part.lines+"\n"
		}
	}
	if len(lacks) == 0 {
		return ""
	}
	return "\nproduction still lacks: " + strings.Join(lacks, ", ") + "\nwrite this into spec.backup in the inventory, and apply again:\n" + lines
}

// alertsLack is one line for a cluster whose masters tell nobody, and otherwise "".
func alertsLack(c *inventory.Cluster) string {
	if c.Spec.Alerts.NeedsWatcher() {
		return ""
	}
	return "\nnobody is told when a host fails; to name a receiver, see: ha-install explain spec.alerts\n"
}
