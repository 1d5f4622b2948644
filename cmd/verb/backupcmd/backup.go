package backupcmd

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
)

// New returns the backup command with all its verbs.
func New() *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "Create, verify and manage backups of etcd and the cluster's keys", Long: backupHelp}
	c.AddCommand(
		newBackupCreate(), newBackupList(), newBackupVerify(), newBackupPrune(),
		newBackupCopy(), newBackupFetch(), newBackupObjects(),
		newBackupSchedule(), newBackupTurn(), newBackupReceive(), newBackupRecord(),
	)
	cli.Group(c)
	return c
}
