package backupcmd

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const backupHelp = `A backup is an etcd snapshot plus the files needed to restore it. It is stored on
this machine in DIR/CLUSTER/2026-11-23T04-05-06Z. The directory gets that name
only when the backup is complete.

  snapshot.db     the database as etcd sends it, with its SHA-256
  manifest.json   cluster, revision, members, versions, the CA's fingerprint,
                  whether etcd had quorum, and checksums of the other files
  keys.tar.age    the CA set and the encryption-at-rest key, encrypted

DIR is --directory, by default "backups" beside the inventory.`

// directoryFlag adds --directory.
func directoryFlag(c *cobra.Command, into *string) {
	c.Flags().StringVar(into, "directory", "", `directory of the backups (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("directory") // cannot fail: the flag exists
}

// BackupDirectory returns directory, or by default "backups" under base.
func BackupDirectory(base, directory string) string {
	return cmp.Or(directory, filepath.Join(base, "backups"))
}

// EncryptionFlags choose how a backup's keys are encrypted.
type EncryptionFlags struct {
	recipients     []string
	recipientsFile string
	PassphraseFile string
}

// Add adds the flags to c.
func (f *EncryptionFlags) Add(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.recipients, "recipient", nil, "also encrypt the keys for this age recipient (age1...), instead of spec.backup.recipients; repeatable")
	c.Flags().StringVar(&f.recipientsFile, "recipients-file", "", "also encrypt the keys for the age recipients in this file, one per line")
	c.Flags().StringVar(&f.PassphraseFile, "passphrase-file", "", "encrypt the keys only with the passphrase in the first line of this file")
	c.MarkFlagsMutuallyExclusive("passphrase-file", "recipient")
	c.MarkFlagsMutuallyExclusive("passphrase-file", "recipients-file")
}

// Seal resolves the flags without contacting a host. It defaults to the inventory's
// recipients. The backup adds the cluster's identity.
func (f *EncryptionFlags) Seal(cluster *inventory.Cluster) (backup.Seal, error) {
	recipients := f.recipients
	if len(recipients) == 0 && f.recipientsFile == "" && f.PassphraseFile == "" {
		recipients = cluster.Spec.Backup.Recipients
	}
	s, err := backup.SealFor(recipients, f.recipientsFile, f.PassphraseFile)
	if err != nil {
		return s, &exitcode.UsageError{Err: fmt.Errorf("%w; nothing was backed up", err)}
	}
	return s, nil
}

// SnapshotFlags configure the backup that a verb takes before its first change.
type SnapshotFlags struct {
	directory  string
	leave      bool
	encryption EncryptionFlags
}

// AddLeaveFlag adds --leave-backup-on-masters.
func AddLeaveFlag(c *cobra.Command, into *bool) {
	c.Flags().BoolVar(into, "leave-backup-on-masters", false, "leave the backup taken before the change on the masters, instead of fetching it at the end")
}

// Add adds the flags to c.
func (f *SnapshotFlags) Add(c *cobra.Command) {
	AddLeaveFlag(c, &f.leave)
	f.AddLocal(c)
}

// AddLocal is Add for a verb whose backup must reach this machine first.
func (f *SnapshotFlags) AddLocal(c *cobra.Command) {
	c.Flags().StringVar(&f.directory, "backup-directory", "", `directory for the backup taken before the change (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("backup-directory") // cannot fail: the flag exists
	f.encryption.Add(c)
}

// Options resolves the flags without contacting a host.
func (f *SnapshotFlags) Options(cluster *inventory.Cluster, base string) (o snapshot.Options, err error) {
	o.Directory, o.LeaveOnMasters = BackupDirectory(base, f.directory), f.leave
	o.Copies.To = cluster.Spec.Backup.Copies
	o.Seal, err = f.encryption.Seal(cluster)
	return o, err
}

// inventoryOrBackups makes c accept an inventory or a directory of backups.
func inventoryOrBackups(c *cobra.Command) *cobra.Command {
	c.Args = cli.UsageArgs(cobra.ExactArgs(1))
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return c
}
