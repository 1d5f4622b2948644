package cmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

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

// remakeFlags are shared by restore and recover, the verbs that rebuild etcd.
type remakeFlags struct {
	run      runFlags
	only     bool   // --plan
	confirm  string // the cluster's name
	backups  string // the directory
	who      sealFlags
	identity string
}

func (f *remakeFlags) add(c *cobra.Command) {
	f.run.add(c)
	c.Flags().BoolVar(&f.only, "plan", false, "only show the plan and what would be lost; change nothing")
	c.Flags().StringVar(&f.confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	c.MarkFlagsMutuallyExclusive("plan", "confirm")
	c.Flags().StringVar(&f.backups, "backup-directory", "", `directory to read backups from and to back up the current state to (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("backup-directory") // cannot fail: the flag exists
	c.Flags().StringVar(&f.identity, "identity", "", "age identity file to decrypt and check the backup's keys; needed on bare hosts")
	_ = c.MarkFlagFilename("identity") // cannot fail: the flag exists
	f.who.add(c)
}

func newRestore() *cobra.Command {
	var flags remakeFlags
	var from string
	var again bool
	var places copyFlags
	c := inventoryArg(&cobra.Command{
		Use:   "restore INVENTORY --from BACKUP",
		Short: "Restore the cluster from a backup, on the same masters or new hosts",
		Long:  restoreHelp + "\n\n" + interruptHelp + "\n\n" + eventHelp,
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
			return &usageError{Err: errors.New("--from is missing: name the backup to restore; `ha-install backup list INVENTORY` lists the backups")}
		}
		cluster, base, err := load(c, args[0])
		if err != nil {
			return err
		}
		o := restore.Options{Again: again}
		if o.Backup, o.Expected, err = flags.backup(cluster, base); err != nil {
			return err
		}
		if o.Openers, err = backup.LoadIdentities(flags.identity, flags.who.passphraseFile); err != nil {
			return &usageError{Err: err}
		}
		o.From = chosen(o.Backup.Directory, cluster.Metadata.Name, from)
		if strings.Contains(from, "://") {
			r, err := places.fetch(c, cluster, base, from, o.Backup.Directory, o.Expected)
			if err != nil {
				return fmt.Errorf("%w; nothing was changed", err)
			}
			o.From = r.Path
		}
		return flags.remake(c, cluster, base, args, "discards everything written to the cluster since the backup",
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
func (f *remakeFlags) backup(cluster *inventory.Cluster, base string) (o snapshot.Options, want backup.Expected, err error) {
	if o.Seal, err = f.who.seal(cluster); err != nil {
		return o, want, err
	}
	o.Directory = backupsOf(base, f.backups)
	if want.Openers, err = backup.LoadIdentities(f.identity, ""); err != nil {
		err = &usageError{Err: err}
	}
	return o, want, err
}

// chosen resolves --from to a backup directory. There is no alias for the newest
// backup: a restore takes one itself, and a resumed run would pick that.
func chosen(directory, cluster, from string) string {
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

// remake shows what would be done and lost, confirms the cluster's name, and calls do.
func (f *remakeFlags) remake(c *cobra.Command, cluster *inventory.Cluster, base string, args []string, what string,
	plan func(*session.Session, func(string)) (session.Plan, error), do func(*session.Session, *phase.Runner) error) error {
	if f.confirm != "" {
		if err := confirmName(c, cluster.Metadata.Name, f.confirm, what); err != nil {
			return err
		}
	}
	site := connect(c, cluster, base)
	defer site.Close()
	site.Operation = operation(c, cluster, args)
	shown := c.ErrOrStderr()
	if f.only && f.run.output != "json" {
		shown = c.OutOrStdout()
	}
	p, err := plan(site, func(text string) { fmt.Fprintf(shown, "%s\n\n", text) })
	if err != nil {
		return err
	}
	if f.only {
		return showPlan(c, p, f.run.output, f.run.verbose)
	}
	if !p.NoChanges() {
		if err := confirmName(c, cluster.Metadata.Name, f.confirm, what); err != nil {
			return err
		}
	}
	report, err := f.run.begin(c, cluster, "nothing was changed")
	if err != nil {
		return err
	}
	run := &phase.Runner{Events: report.event, Stop: stopIn(c.Context())}
	return report.end(c, do(site, run), run.Tally)
}
