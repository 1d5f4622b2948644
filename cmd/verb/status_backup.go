package verb

import (
	"slices"

	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/report/status"
)

// warnWithoutBackup adds a warning if a running cluster has no schedule, and this machine has no
// backup of it beside the inventory. A schedule that takes no backups has its own warnings.
func warnWithoutBackup(st status.Status, c *inventory.Cluster, base string) status.Status {
	if !st.Quorum.State.HasQuorum() || st.Backups != nil || c.Spec.Backup.Schedule != "" {
		return st
	}
	local, _ := backup.In(backupcmd.BackupDirectory(base, ""), c.Metadata.Name).List() // what cannot be listed cannot be restored
	if !slices.ContainsFunc(local, func(e backup.Entry) bool { return e.Err == nil }) {
		st.Warnings = slices.Insert(slices.Clone(st.Warnings), 0,
			"no backup is scheduled, and none is beside the inventory: ha-install backup create INVENTORY")
	}
	return st
}
