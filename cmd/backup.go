package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// errDamaged means that verification found damage.
var errDamaged = errors.New("a backup is damaged")

// errNoBackup means that no matching backup exists.
var errNoBackup = errors.New("there is no backup")

const backupHelp = `A backup is an etcd snapshot plus the files needed to restore it. It is stored on
this machine in DIR/CLUSTER/2026-11-23T04-05-06Z. The directory gets that name
only when the backup is complete.

  snapshot.db     the database as etcd sends it, with its SHA-256
  manifest.json   cluster, revision, members, versions, the CA's fingerprint,
                  whether etcd had quorum, and checksums of the other files
  keys.tar.age    the CA set and the encryption-at-rest key, encrypted

DIR is --directory, by default "backups" beside the inventory.`

// newBackup returns the backup command with all its verbs.
func newBackup() *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "Create, verify and manage backups of etcd and the cluster's keys", Long: backupHelp}
	c.AddCommand(newBackupCreate(), newBackupList(), newBackupVerify(), newBackupPrune(), newBackupCopy(), newBackupFetch(), newBackupSchedule(), newBackupTurn(), newBackupReceive())
	group(c)
	return c
}

// directoryFlag adds --directory.
func directoryFlag(c *cobra.Command, into *string) {
	c.Flags().StringVar(into, "directory", "", `directory of the backups (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("directory") // cannot fail: the flag exists
}

// backupsOf returns directory, or by default "backups" under base.
func backupsOf(base, directory string) string {
	return cmp.Or(directory, filepath.Join(base, "backups"))
}

// sealFlags choose how a backup's keys are encrypted.
type sealFlags struct {
	recipients     []string
	recipientsFile string
	passphraseFile string
}

func (f *sealFlags) add(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.recipients, "recipient", nil, "encrypt the keys for this age recipient (age1...) instead of spec.backup.recipients; repeatable")
	c.Flags().StringVar(&f.recipientsFile, "recipients-file", "", "encrypt the keys for the age recipients in this file, one per line")
	c.Flags().StringVar(&f.passphraseFile, "passphrase-file", "", "encrypt the keys with the passphrase in the first line of this file")
	c.MarkFlagsMutuallyExclusive("passphrase-file", "recipient")
	c.MarkFlagsMutuallyExclusive("passphrase-file", "recipients-file")
}

// seal resolves the flags without contacting a host. It defaults to the inventory's
// recipients.
func (f *sealFlags) seal(cluster *inventory.Cluster) (backup.Seal, error) {
	recipients := f.recipients
	if len(recipients) == 0 && f.recipientsFile == "" && f.passphraseFile == "" {
		recipients = cluster.Spec.Backup.Recipients
	}
	s, err := backup.SealFor(recipients, f.recipientsFile, f.passphraseFile)
	if err != nil {
		return s, &usageError{Err: fmt.Errorf("%w; nothing was backed up", err)}
	}
	return s, nil
}

// snapshotFlags configure the backup that a verb takes before its first change.
type snapshotFlags struct {
	directory string
	who       sealFlags
}

func (f *snapshotFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.directory, "backup-directory", "", `directory for the backup taken before the change (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("backup-directory") // cannot fail: the flag exists
	f.who.add(c)
}

// options resolves the flags without contacting a host.
func (f *snapshotFlags) options(cluster *inventory.Cluster, base string) (o snapshot.Options, err error) {
	o.Directory = backupsOf(base, f.directory)
	o.Seal, err = f.who.seal(cluster)
	return o, err
}

func newBackupCreate() *cobra.Command {
	var flags runFlags
	var who sealFlags
	var directory string
	var places copyFlags
	c := inventoryArg(&cobra.Command{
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

` + eventHelp,
		Example: `  ha-install backup create --recipients-file admins.txt inventory.yaml
  ha-install backup create --passphrase-file ~/.backup-passphrase --directory /srv/backups inventory.yaml
  ha-install backup create --recipients-file admins.txt --copy-to sftp://backup@nas/srv/backups inventory.yaml`,
	})
	flags.add(c)
	who.add(c)
	directoryFlag(c, &directory)
	places.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := load(c, args[0])
		if err != nil {
			return err
		}
		seal, err := who.seal(cluster)
		if err != nil {
			return err
		}
		copies, err := places.of(cluster)
		if err != nil {
			return err
		}
		report, err := flags.begin(c, cluster, "nothing was backed up")
		if err != nil {
			return err
		}
		site := session.ConnectAsync(c.Context(), cluster, base, session.SSH)
		defer site.Close()
		site.Operation = operation(c, cluster, args)
		run := &phase.Runner{Events: report.event}
		_, err = snapshot.Take(c.Context(), site, snapshot.Options{Directory: backupsOf(base, directory), Seal: seal, Copies: copies}, run)
		return report.end(c, err, run.Tally)
	}
	return c
}

// inventoryOrBackups makes c accept an inventory or a directory of backups.
func inventoryOrBackups(c *cobra.Command) *cobra.Command {
	c.Args = usage(cobra.ExactArgs(1))
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return c
}

// found holds the backups that a command works on.
type found struct {
	where   string
	all     []backup.Entry
	cluster *inventory.Cluster // nil for a directory
	base    string
}

// findBackups lists the backups of arg, which is an inventory or a directory.
func findBackups(c *cobra.Command, arg, directory string) (found, error) {
	if info, err := os.Stat(arg); err == nil && info.IsDir() {
		if directory != "" {
			return found{}, &usageError{Err: fmt.Errorf("%s is a directory already; use --directory only with an inventory", arg)}
		}
		all, err := backup.Find(arg)
		return found{where: arg, all: all}, err
	}
	cluster, base, err := load(c, arg)
	if err != nil {
		return found{}, err
	}
	store := backup.In(backupsOf(base, directory), cluster.Metadata.Name)
	all, err := store.List()
	return found{where: store.Dir(), all: all, cluster: cluster, base: base}, err
}

// none returns errNoBackup if there are no backups.
func (f found) none() error {
	if len(f.all) > 0 {
		return nil
	}
	return fmt.Errorf("%w in %s; `ha-install backup create INVENTORY` makes one", errNoBackup, f.where)
}
