package backupcmd

import (
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/approval"
	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/progress"
	"github.com/ha-install/ha-install/provision/autobackup"
	"github.com/ha-install/ha-install/provision/phase"
)

const scheduleHelp = `schedule installs this program and a systemd timer on every master, as configured
in the inventory:

  spec:
    backup:
      schedule: 6h             # from 1m to 744h; or cron in UTC: "0 2 * * *"
      keep: 7                  # intact backups that each master keeps
      keepDays: 14             # and all of the last 14 days
      log: true                # record every change in between, for restore --at
      recipients: [age1...]    # who can decrypt the cluster's keys in them

"keep" counts backups, not time: with 6h and 7, a backup is deleted after 42 hours.

The masters take turns: one master takes each backup that is due. If it is down or
fails, the next one takes over. That master holds an etcd lease, using its own
member and certificate, and records the finished backup in etcd. No backup is
taken without quorum.

The backup is taken and verified as by "ha-install backup create", from the local
member unless that is the leader. It is stored in /var/lib/ha-install/backups,
readable only by root. Backups beyond "keep" are deleted, ahead of the new backup
if the disk is too full for it. The newest intact backup is always kept, and so
are backups of an earlier cluster with the same name. A restore is soon followed
by a new backup. Without recipients, backups contain no keys. A passphrase is not
supported, because it would be stored on the masters.

Each backup is copied in parallel to spec.backup.copies and read back. "keep" also
applies to the scheduled backups there. The masters get the credentials they need
as root-only files, which --plan lists:

  sftp://...       the key in ssh.identityFiles, without a passphrase, and the
                   server's known host keys; no agent, no bastion
  s3://...         the two keys that "backup create" would use here, and the CA
  masters:///dir   none: masters use etcd's certificates to send to each other,
                   on port 2378 of the internal addresses, where systemd listens

A failed copy is retried later, and the backup is kept.

"ha-install status" shows the newest backup's age, location and failed copies. It
warns if a whole scheduled backup was missed, or if a timer is missing.

A second run only updates credentials that have changed. --off removes the timers,
program and credentials, and keeps backups and copies. If the inventory sets
spec.backup.schedule, apply also installs the timers, so a new master gets one.

` + cli.InterruptHelp + "\n\n" + progress.EventHelp

func newBackupSchedule() *cobra.Command {
	var f approval.TaskFlags
	var off bool
	c := cli.InventoryArg(&cobra.Command{
		Use:   "schedule INVENTORY",
		Short: "Turn scheduled etcd backups on the masters on or off",
		Long:  scheduleHelp,
		Example: `  ha-install backup schedule --plan inventory.yaml
  ha-install backup schedule inventory.yaml
  ha-install backup schedule --off inventory.yaml`,
	})
	f.Add(c)
	c.Flags().BoolVar(&off, "off", false, "remove the timers and the program from the masters; keep the backups")
	c.RunE = func(c *cobra.Command, args []string) error {
		if off {
			return f.Do(c, args, autobackup.Uninstall(), "scheduled backups are already off")
		}
		return f.Do(c, args, autobackup.Install(), "the backup timer on every master already matches the inventory")
	}
	return c
}

// newBackupReceive is the verb that systemd starts when another master connects.
func newBackupReceive() *cobra.Command {
	var config string
	c := &cobra.Command{
		Use:    "receive",
		Short:  "On a master: receive another master's backup from the socket on stdin",
		Hidden: true,
		Args:   cli.UsageArgs(cobra.NoArgs),
	}
	c.Flags().StringVar(&config, "config", autobackup.ScheduledRunConfig, "configuration file written by backup schedule")
	c.RunE = func(c *cobra.Command, _ []string) error {
		turn, err := autobackup.LoadScheduledRun(config, c.Root().Version)
		if err != nil {
			return err
		}
		conn, err := net.FileConn(os.Stdin)
		if err != nil {
			return fmt.Errorf("stdin is not a socket: %w", err)
		}
		os.Stdin.Close() // conn holds a duplicate of the descriptor
		return turn.Receive(c.Context(), conn)
	}
	return c
}

// newBackupTurn is what the timer on a master runs.
func newBackupTurn() *cobra.Command {
	var config string
	var check, skipDestinations bool
	c := &cobra.Command{
		Use:    "turn",
		Short:  "On a master: take the backup that is due, if it is this master's turn",
		Hidden: true,
		Args:   cli.UsageArgs(cobra.NoArgs),
	}
	c.Flags().StringVar(&config, "config", autobackup.ScheduledRunConfig, "configuration file written by backup schedule")
	c.Flags().BoolVar(&check, "check", false, "only check that this master could take a backup, and keep it at each destination")
	c.Flags().BoolVar(&skipDestinations, "skip-destinations", false, "with --check: leave the destinations out")
	c.RunE = func(c *cobra.Command, _ []string) error {
		turn, err := autobackup.LoadScheduledRun(config, c.Root().Version)
		if err != nil {
			return err
		}
		if check {
			if skipDestinations {
				turn.Config.Copies = nil
			}
			return turn.Check(c.Context())
		}
		run := &phase.Runner{Events: func(e phase.Event) {
			if e.Kind == phase.Notice {
				fmt.Fprintln(c.OutOrStdout(), e.Message)
			}
		}}
		outcome, err := turn.Run(c.Context(), run)
		// The timer fires often, so log only the runs that took a backup.
		if made := strings.HasPrefix(outcome, "made "); made || outcome != "" && cli.OnTerminal(c) {
			fmt.Fprintln(c.OutOrStdout(), outcome)
		}
		return err
	}
	return c
}
