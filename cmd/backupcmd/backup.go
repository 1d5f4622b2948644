package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// ErrNoBackup means that no matching backup exists.
var ErrNoBackup = errors.New("there is no backup")

const backupHelp = `A backup is an etcd snapshot plus the files needed to restore it. It is stored on
this machine in DIR/CLUSTER/2026-11-23T04-05-06Z. The directory gets that name
only when the backup is complete.

  snapshot.db     the database as etcd sends it, with its SHA-256
  manifest.json   cluster, revision, members, versions, the CA's fingerprint,
                  whether etcd had quorum, and checksums of the other files
  keys.tar.age    the CA set and the encryption-at-rest key, encrypted

DIR is --directory, by default "backups" beside the inventory.`

// New returns the backup command with all its verbs.
func New() *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "Create, verify and manage backups of etcd and the cluster's keys", Long: backupHelp}
	c.AddCommand(newBackupCreate(), newBackupList(), newBackupVerify(), newBackupPrune(), newBackupCopy(), newBackupFetch(), newBackupSchedule(), newBackupTurn(), newBackupReceive())
	cli.Group(c)
	return c
}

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

func (f *EncryptionFlags) Add(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.recipients, "recipient", nil, "encrypt the keys for this age recipient (age1...) instead of spec.backup.recipients; repeatable")
	c.Flags().StringVar(&f.recipientsFile, "recipients-file", "", "encrypt the keys for the age recipients in this file, one per line")
	c.Flags().StringVar(&f.PassphraseFile, "passphrase-file", "", "encrypt the keys with the passphrase in the first line of this file")
	c.MarkFlagsMutuallyExclusive("passphrase-file", "recipient")
	c.MarkFlagsMutuallyExclusive("passphrase-file", "recipients-file")
}

// Seal resolves the flags without contacting a host. It defaults to the inventory's
// recipients.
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
	encryption EncryptionFlags
}

func (f *SnapshotFlags) Add(c *cobra.Command) {
	c.Flags().StringVar(&f.directory, "backup-directory", "", `directory for the backup taken before the change (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("backup-directory") // cannot fail: the flag exists
	f.encryption.Add(c)
}

// Options resolves the flags without contacting a host.
func (f *SnapshotFlags) Options(cluster *inventory.Cluster, base string) (o snapshot.Options, err error) {
	o.Directory = BackupDirectory(base, f.directory)
	o.Seal, err = f.encryption.Seal(cluster)
	return o, err
}

func newBackupCreate() *cobra.Command {
	var flags progress.RunFlags
	var who EncryptionFlags
	var directory string
	var places CopyFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "create INVENTORY",
		Short: "Take a backup; no host is changed",
		Long: `create takes a snapshot over SSH from a healthy follower, or from the leader if
no follower is healthy. If the member fails meanwhile, create tries another.
It then verifies the snapshot:

  - the SHA-256 of the file on disk matches the one that etcd sent
  - the database opens and can be read to the end
  - the hash of its data matches the hash that the running members report

Without quorum, create uses the most up-to-date member that answers. It labels
such a backup, because the last acknowledged writes may be missing.

The CA set and the encryption-at-rest key are encrypted with age, for
spec.backup.recipients or for the recipients or passphrase given by flags. If
there are none, create omits the keys and warns you.

create takes no lock. It writes nothing on the hosts except requested copies.

` + copiesHelp + `

` + backupHelp + `

` + progress.EventHelp,
		Example: `  ha-install backup create --recipients-file admins.txt inventory.yaml
  ha-install backup create --passphrase-file ~/.backup-passphrase --directory /srv/backups inventory.yaml
  ha-install backup create --recipients-file admins.txt --copy-to sftp://backup@nas/srv/backups inventory.yaml`,
	})
	flags.Add(c)
	who.Add(c)
	directoryFlag(c, &directory)
	places.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		seal, err := who.Seal(cluster)
		if err != nil {
			return err
		}
		copies, err := places.locations(cluster)
		if err != nil {
			return err
		}
		report, err := flags.Begin(c, cluster, "nothing was backed up")
		if err != nil {
			return err
		}
		site := session.ConnectAsync(c.Context(), cluster, base, session.SSH)
		defer site.Close()
		site.Operation = cli.Operation(c, cluster, args)
		run := &phase.Runner{Events: report.Event}
		_, err = snapshot.Take(c.Context(), site, snapshot.Options{Directory: BackupDirectory(base, directory), Seal: seal, Copies: copies}, run)
		return report.End(c, err, run.Tally)
	}
	return c
}

// inventoryOrBackups makes c accept an inventory or a directory of backups.
func inventoryOrBackups(c *cobra.Command) *cobra.Command {
	c.Args = cli.UsageArgs(cobra.ExactArgs(1))
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return c
}

// backupSet holds the backups that a command works on.
type backupSet struct {
	directory string
	all       []backup.Entry
	cluster   *inventory.Cluster // nil for a directory
	base      string
}

// findBackups lists the backups of arg, which is an inventory or a directory.
func findBackups(c *cobra.Command, arg, directory string) (backupSet, error) {
	if info, err := os.Stat(arg); err == nil && info.IsDir() {
		if directory != "" {
			return backupSet{}, &exitcode.UsageError{Err: fmt.Errorf("%s is a directory already; use --directory only with an inventory", arg)}
		}
		all, err := backup.Find(arg)
		return backupSet{directory: arg, all: all}, err
	}
	cluster, base, err := cli.Load(c, arg)
	if err != nil {
		return backupSet{}, err
	}
	store := backup.In(BackupDirectory(base, directory), cluster.Metadata.Name)
	all, err := store.List()
	return backupSet{directory: store.Dir(), all: all, cluster: cluster, base: base}, err
}

// requireAny returns ErrNoBackup if there are no backups.
func (f backupSet) requireAny() error {
	if len(f.all) > 0 {
		return nil
	}
	return fmt.Errorf("%w in %s; `ha-install backup create INVENTORY` makes one", ErrNoBackup, f.directory)
}
