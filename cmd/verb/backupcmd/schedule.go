package backupcmd

import (
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
)

const scheduleHelp = `schedule gives every master this program and a systemd timer, as the inventory says.
apply does the same, so you need this verb only to change nothing else.

Without a section spec.backup, the masters take a backup every day, record every
change in between, and keep a week. An adopted cluster has no such default.

  spec:
    backup:
      schedule: 6h             # from 1m to 744h; cron in UTC: "0 2 * * *"; or off
      keep: 7                  # intact backups that each master keeps
      keepDays: 14             # and all of the last 14 days
      log: false               # do not record the changes, which restore --at needs
      recipients: [age1...]    # more keys that can open the backups

Without "keep" and "keepDays", one backup of each of the last 7 days stays too.
"keep" alone counts backups: with 6h and 7, a backup is deleted after 42 hours.

The masters take turns: one master takes each backup that is due. If it is down or
fails, the next one takes over. No backup is taken without quorum.

The backup is taken and verified as by "ha-install backup create", with the
cluster's keys. It is stored in /var/lib/ha-install/backups, readable only by root,
and copied to the other masters through their port 2378. If that port is closed,
each master takes its own.

Each backup also goes to spec.backup.copies, where "keep" applies too. The masters
get the credentials as root-only files, which --plan lists:

  sftp://...       the key in ssh.identityFiles, without a passphrase, and the
                   server's known host keys; no agent, no bastion
  s3://...         the keys in credentialsFile, and the CA. Only if "schedule" is
                   written, also the keys in this machine's environment or ~/.aws
  masters:///dir   none: masters use etcd's certificates to send to each other

If "schedule" is not written, the masters leave out a destination that they cannot
use, and the run says so. A failed copy is tried again.

"ha-install status" shows what each place can restore.

A second run only updates credentials that have changed. --off removes the timers,
program and credentials, and keeps backups and copies. The next apply installs them
again, unless the inventory says "schedule: off".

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
			return f.Do(c, args, timers.Uninstall(), "scheduled backups are already off")
		}
		return f.Do(c, args, timers.Install(), "the backup timer on every master already matches the inventory")
	}
	return c
}

func onMaster(use, does string) (c *cobra.Command, config *string) {
	return cli.OnMaster(use, does, templates.BackupConfigPath, "backup schedule")
}

// newBackupReceive is the verb that systemd starts when another master connects.
func newBackupReceive() *cobra.Command {
	c, config := onMaster("receive", "receive another master's backup from the socket on stdin")
	c.RunE = func(c *cobra.Command, _ []string) error {
		turn, err := timers.LoadScheduledRun(*config, c.Root().Version)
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
	var check, skipDestinations bool
	c, config := onMaster("turn", "take the backup that is due, if it is this master's turn")
	c.Flags().BoolVar(&check, "check", false, "only check that this master could take a backup, and keep it at each destination")
	c.Flags().BoolVar(&skipDestinations, "skip-destinations", false, "with --check: leave the destinations out")
	c.RunE = func(c *cobra.Command, _ []string) error {
		turn, err := timers.LoadScheduledRun(*config, c.Root().Version)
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
