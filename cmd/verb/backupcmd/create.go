package backupcmd

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const createHelp = `create takes a snapshot over SSH from a healthy follower, or from the leader if
no follower is healthy. That master saves it to its own disk, sends it compressed,
and deletes it. A master without the space streams it from etcd instead. If the
member fails meanwhile, create tries another. It then verifies the snapshot:

  - the SHA-256 of the file on disk matches the one that etcd sent
  - the database opens and can be read to the end
  - the hash of its data matches the hash that the running members report

Without quorum, create uses the most up-to-date member that answers. It labels
such a backup, because the last acknowledged writes may be missing.

The CA set and the encryption-at-rest key are encrypted with age for the cluster's
identity, and for spec.backup.recipients or the recipients given by flags. This machine
keeps a copy of that identity in your configuration directory, or in the directory that
$HA_INSTALL_IDENTITIES names. If the cluster has no identity yet, create makes one here.
With --passphrase-file, only that passphrase opens the backup.

create takes no lock. It leaves nothing on the hosts except requested copies. If it
is killed, the same command within 15 minutes continues the transfer.

` + copiesHelp + `

` + backupHelp + `

` + progress.EventHelp

func newBackupCreate() *cobra.Command {
	var flags progress.RunFlags
	var encryption EncryptionFlags
	var directory string
	var copyTo CopyFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "create INVENTORY",
		Short: "Take a backup; no host is changed",
		Long:  createHelp,
		Example: `  ha-install backup create inventory.yaml
  ha-install backup create --passphrase-file ~/.backup-passphrase --directory /srv/backups inventory.yaml
  ha-install backup create --recipients-file admins.txt --copy-to sftp://backup@nas/srv/backups inventory.yaml`,
	})
	flags.Add(c)
	encryption.Add(c)
	directoryFlag(c, &directory)
	copyTo.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		seal, err := encryption.Seal(cluster)
		if err != nil {
			return err
		}
		copies, err := copyTo.locations(cluster)
		if err != nil {
			return err
		}
		report, err := flags.Begin(c, cluster, "nothing was backed up")
		if err != nil {
			return err
		}
		s := session.ConnectAsync(c.Context(), cluster, base, cli.Dial(c.Context()))
		defer s.Close()
		s.Operation = cli.Operation(c, cluster, args)
		run := &phase.Runner{Events: report.Event}
		_, err = snapshot.Take(c.Context(), s, snapshot.Options{Directory: BackupDirectory(base, directory), Seal: seal, Copies: copies}, run)
		return report.End(c, err, run.Tally)
	}
	return c
}
