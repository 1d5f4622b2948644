package verb

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/restore"
)

const restoreHelp = `restore rolls the cluster back to a backup. It works on the same masters, or on new
hosts if all masters in the inventory are bare. Every write since the backup is lost.
restore shows how much that is, and asks for the cluster's name. While etcd has quorum, it
counts by kind and namespace the objects that return, change and go. To bring back only a
namespace, use "ha-install restore objects".

On the same masters, before it stops anything, restore:

  1. verifies the backup, as "backup verify" does
  2. compares its cluster, CA, members and versions with the inventory and hosts
  3. checks that every master is reachable, intact and has enough free space
  4. checks that the masters' encryption keys decrypt the backup's Secrets
  5. refuses to delete a Node that joined after the backup, if the inventory lacks it
  6. backs up the current state, if a member can provide a snapshot
  7. uploads the snapshot to one master, unless one has it; the masters pass it on
  8. builds the new data beside the old on all masters

It then stops the kubelet, API server, controllers and etcd on all masters. Old data
is moved aside, never deleted. All masters start etcd from the snapshot as a new
cluster, which old members cannot join. Its revisions start above all earlier ones.
API servers start once all members vote and hold the same data. Controllers follow,
and the workers' kubelets restart. Hosts that joined after the backup get their Nodes
and pod network back. Finally, restore creates, scales and deletes a Deployment, and
verifies the cluster as apply does.

New hosts may have different names, addresses and endpoint. They need the backup's CA
and encryption key, which restore opens with this machine's copy of the cluster's identity.
On a machine without it, pass --identity or --passphrase-file. The backup's networks must
match the inventory, and no old master may still be serving. restore then installs as
apply does, but starts the first etcd member from the backup, as a new cluster. It
deletes the old Nodes before any host joins, so their pods are recreated on the new
hosts. A backup does not include data that pods stored on the lost hosts' disks.
Until their pods run, admission webhooks do not see the requests of the install.

--trial restores to spare hosts while the cluster goes on running elsewhere, out of their
reach. Only the system's own pods start, until a namespace gets the label
ha-install.io/trial=run. Webhooks fail open, and no backup is sent to S3 or SFTP.

If a restore is interrupted, run the same command again to finish it. Until then,
most other verbs refuse to run.`

func newRestore() *cobra.Command {
	var flags rebuildFlags
	var from string
	var again, trial bool
	var at backupcmd.MomentFlag
	c := cli.InventoryArg(&cobra.Command{
		Use:   "restore INVENTORY --from BACKUP",
		Short: "Restore the cluster from a backup, on the same masters or new hosts",
		Long:  restoreHelp + "\n\n" + backupcmd.MomentHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install restore --plan --from 2026-11-23T04-26-01Z inventory.yaml
  ha-install restore --from backups/prod/2026-11-23T04-26-01Z inventory.yaml
  ha-install restore --from s3://bucket/backups/prod/2026-11-23T04-26-01Z inventory.yaml
  ha-install restore --from 2026-11-23T04-26-01Z new-hosts.yaml
  ha-install restore --plan --at 14:05 inventory.yaml
  ha-install restore --at latest --identity key.txt new-hosts.yaml`,
	})
	flags.add(c)
	at.Add(c)
	c.AddCommand(newRestoreObjects())
	c.Flags().StringVar(&from, "from", "", "the backup's directory or name, or the URL of a copy; one on the masters is restored from there")
	_ = c.MarkFlagDirname("from") // cannot fail: the flag exists
	c.Flags().BoolVar(&again, "again", false, "restore even if this backup was already restored")
	c.Flags().BoolVar(&trial, "trial", false, "restore to spare hosts as a trial: start no workloads, and send no backups to production's destinations")
	c.RunE = func(c *cobra.Command, args []string) error {
		if from == "" && !at.Given() {
			return &exitcode.UsageError{Err: errors.New("--from is missing: name the backup to restore; `ha-install backup list INVENTORY` lists the backups")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		o := restore.Options{Again: again, PlanOnly: flags.planOnly}
		if o.Backup, o.Expected, err = flags.backup(c, cluster, base); err != nil {
			return err
		}
		if o.Openers, err = backupcmd.Openers(c, cluster, base, flags.identity, flags.encryption.PassphraseFile); err != nil {
			return err
		}
		if at.Given() {
			defer at.Close()
			source := backupcmd.MomentSource{Cluster: cluster, Base: base, Directory: o.Backup.Directory, From: from, Expected: o.Expected, Keep: !flags.planOnly}
			derived, err := at.Backup(c, source)
			if err != nil {
				return err
			}
			from = derived.Path
		}
		if err := nameSource(c, cluster, base, from, trial, &o); err != nil {
			return err
		}
		return flags.rebuild(c, cluster, base, args, "discards everything written to the cluster since the backup",
			restore.Workflow(o).Plan, func() session.Workflow { return restore.Workflow(o) })
	}
	return c
}

// nameSource puts the backup into o. It fetches a copy, unless that can be restored from the master that has it.
func nameSource(c *cobra.Command, cluster *inventory.Cluster, base, from string, trial bool, o *restore.Options) (err error) {
	o.From = backupcmd.Resolve(o.Backup.Directory, cluster.Metadata.Name, from)
	fetch := sync.OnceValues(func() (string, error) {
		r, err := new(backupcmd.CopyFlags).Fetch(c, cluster, base, from, o.Backup.Directory, o.Expected)
		if err != nil {
			return "", fmt.Errorf("%w; nothing was changed", err)
		}
		return r.Path, nil
	})
	_, missing := os.Stat(o.From)
	elsewhere := missing != nil && backup.IsName(from) && len(cluster.Spec.Backup.Copies) > 0 // a master or a destination may have it
	if (strings.HasPrefix(from, "masters://") || elsewhere) && !trial {
		o.Fetch = fetch
	} else if strings.Contains(from, "://") || elsewhere {
		o.From, err = fetch()
	}
	if err != nil || !trial {
		return err
	}
	want := o.Expected
	want.Cluster = cluster.Metadata.Name
	o.From, err = restore.ForTrial(c.Context(), o.From, o.Backup.Directory, want)
	return err
}
