package cmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/approval"
	"github.com/ha-install/ha-install/cmd/backupcmd"
	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

const restoreHelp = `restore rolls the cluster back to a backup. It works on the same masters, or on new
hosts if all masters in the inventory are bare. Every write since the backup is lost.
restore shows how much that is, and asks for the cluster's name.

On the same masters, before it stops anything, restore:

  1. verifies the backup, as "backup verify" does
  2. compares its cluster, CA, members and versions with the inventory and hosts
  3. checks that every master is reachable, intact and has enough free space
  4. backs up the current state, if a member can provide a snapshot
  5. uploads the snapshot and builds the new data beside the old on all masters

It then stops the kubelet, API server, controllers and etcd on all masters. Old data
is moved aside, never deleted. All masters start etcd from the snapshot as a new
cluster, which old members cannot join. Its revisions start above all earlier ones.
API servers start once all members vote and hold the same data. Controllers follow,
and the workers' kubelets restart. Finally, restore creates, scales and deletes a
Deployment, and verifies the cluster as apply does.

New hosts may have different names, addresses and endpoint. They need the backup's CA
and encryption key, so pass --identity or --passphrase-file. The backup's networks must
match the inventory, and no old master may still be serving. restore then installs as
apply does, but starts the first etcd member from the backup, as a new cluster. It
deletes the old Nodes before any host joins, so their pods are recreated on the new
hosts. A backup does not include data that pods stored on the lost hosts' disks.

If a restore is interrupted, run the same command again to finish it. Until then,
other verbs refuse to run.`

// rebuildFlags are shared by restore and recover, the verbs that rebuild etcd.
type rebuildFlags struct {
	run        progress.RunFlags
	planOnly   bool   // --plan
	confirm    string // the cluster's name
	backups    string // the directory
	encryption backupcmd.EncryptionFlags
	identity   string
}

func (f *rebuildFlags) add(c *cobra.Command) {
	f.run.Add(c)
	c.Flags().BoolVar(&f.planOnly, "plan", false, "only show the plan and what would be lost; change nothing")
	c.Flags().StringVar(&f.confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	c.MarkFlagsMutuallyExclusive("plan", "confirm")
	c.Flags().StringVar(&f.backups, "backup-directory", "", `directory to read backups from and to back up the current state to (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("backup-directory") // cannot fail: the flag exists
	c.Flags().StringVar(&f.identity, "identity", "", "age identity file to decrypt and check the backup's keys; needed on bare hosts")
	_ = c.MarkFlagFilename("identity") // cannot fail: the flag exists
	f.encryption.Add(c)
}

func newRestore() *cobra.Command {
	var flags rebuildFlags
	var from string
	var again bool
	var places backupcmd.CopyFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "restore INVENTORY --from BACKUP",
		Short: "Restore the cluster from a backup, on the same masters or new hosts",
		Long:  restoreHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install restore --plan --from 2026-11-23T04-26-01Z inventory.yaml
  ha-install restore --from backups/prod/2026-11-23T04-26-01Z inventory.yaml
  ha-install restore --from s3://bucket/backups/prod/2026-11-23T04-26-01Z inventory.yaml
  ha-install restore --from 2026-11-23T04-26-01Z --identity key.txt new-hosts.yaml`,
	})
	flags.add(c)
	c.Flags().StringVar(&from, "from", "", "the backup's directory or name, or the URL of a copy to fetch and verify first")
	_ = c.MarkFlagDirname("from") // cannot fail: the flag exists
	c.Flags().BoolVar(&again, "again", false, "restore even if this backup was already restored")
	c.RunE = func(c *cobra.Command, args []string) error {
		if from == "" {
			return &exitcode.UsageError{Err: errors.New("--from is missing: name the backup to restore; `ha-install backup list INVENTORY` lists the backups")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		o := restore.Options{Again: again}
		if o.Backup, o.Expected, err = flags.backup(cluster, base); err != nil {
			return err
		}
		if o.Openers, err = backup.LoadIdentities(flags.identity, flags.encryption.PassphraseFile); err != nil {
			return &exitcode.UsageError{Err: err}
		}
		o.From = resolveBackup(o.Backup.Directory, cluster.Metadata.Name, from)
		if strings.Contains(from, "://") {
			r, err := places.Fetch(c, cluster, base, from, o.Backup.Directory, o.Expected)
			if err != nil {
				return fmt.Errorf("%w; nothing was changed", err)
			}
			o.From = r.Path
		}
		return flags.rebuild(c, cluster, base, args, "discards everything written to the cluster since the backup",
			func(site *session.Session, tell func(string)) (session.Plan, error) {
				return restore.Workflow(o).Plan(c.Context(), site, tell)
			},
			func(site *session.Session, run *phase.Runner) error {
				return restore.Workflow(o).Run(c.Context(), site, nil, run)
			})
	}
	return c
}

// backup returns the options for backing up the current state and for verifying an
// existing backup.
func (f *rebuildFlags) backup(cluster *inventory.Cluster, base string) (o snapshot.Options, want backup.Expected, err error) {
	if o.Seal, err = f.encryption.Seal(cluster); err != nil {
		return o, want, err
	}
	o.Directory = backupcmd.BackupDirectory(base, f.backups)
	if want.Openers, err = backup.LoadIdentities(f.identity, ""); err != nil {
		err = &exitcode.UsageError{Err: err}
	}
	return o, want, err
}

// resolveBackup resolves --from to a backup directory. There is no alias for the newest
// backup: a restore takes one itself, and a resumed run would pick that.
func resolveBackup(directory, cluster, from string) string {
	named := filepath.Join(backup.In(directory, cluster).Dir(), from)
	if filepath.Base(from) == from && isDir(named) && !isDir(from) {
		return named
	}
	return from
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// rebuild shows what would be done and lost, confirms the cluster's name, and calls do.
func (f *rebuildFlags) rebuild(c *cobra.Command, cluster *inventory.Cluster, base string, args []string, what string,
	plan func(*session.Session, func(string)) (session.Plan, error), do func(*session.Session, *phase.Runner) error) error {
	if f.confirm != "" {
		if err := cli.ConfirmName(c, cluster.Metadata.Name, f.confirm, what); err != nil {
			return err
		}
	}
	site := cli.Connect(c, cluster, base)
	defer site.Close()
	site.Operation = cli.Operation(c, cluster, args)
	shown := c.ErrOrStderr()
	if f.planOnly && f.run.Output != "json" {
		shown = c.OutOrStdout()
	}
	p, err := plan(site, func(text string) { fmt.Fprintf(shown, "%s\n\n", text) })
	if err != nil {
		return err
	}
	if f.planOnly {
		return approval.ShowPlan(c, p, f.run.Output, f.run.Verbose)
	}
	if !p.NoChanges() {
		if err := cli.ConfirmName(c, cluster.Metadata.Name, f.confirm, what); err != nil {
			return err
		}
	}
	report, err := f.run.Begin(c, cluster, "nothing was changed")
	if err != nil {
		return err
	}
	run := &phase.Runner{Events: report.Event, Stop: cli.StopSignal(c.Context())}
	return report.End(c, do(site, run), run.Tally)
}
