package verb

import (
	"context"
	"fmt"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// rebuildFlags are shared by restore and recover, the verbs that rebuild etcd.
type rebuildFlags struct {
	run        progress.RunFlags
	planOnly   bool   // --plan
	confirm    string // the cluster's name
	backups    string // the directory
	leave      bool   // --leave-backup-on-masters
	encryption backupcmd.EncryptionFlags
	identity   string
	lost       []string // only recover has the flag
}

func (f *rebuildFlags) add(c *cobra.Command) {
	f.run.Add(c)
	c.Flags().BoolVar(&f.planOnly, "plan", false, "only show the plan and what would be lost; change nothing")
	c.Flags().StringVar(&f.confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	c.MarkFlagsMutuallyExclusive("plan", "confirm")
	c.Flags().StringVar(&f.backups, "backup-directory", "", `directory to read backups from and to back up the current state to (default "backups" beside the inventory)`)
	_ = c.MarkFlagDirname("backup-directory") // cannot fail: the flag exists
	c.Flags().StringVar(&f.identity, "identity", "", "age identity file that opens the backup, if neither this machine nor a master has the cluster's identity")
	_ = c.MarkFlagFilename("identity") // cannot fail: the flag exists
	backupcmd.AddLeaveFlag(c, &f.leave)
	f.encryption.Add(c)
}

// backup returns the options for backing up the current state and for verifying an
// existing backup.
func (f *rebuildFlags) backup(c *cobra.Command, cluster *inventory.Cluster, base string) (o snapshot.Options, want backup.Expected, err error) {
	if o.Seal, err = f.encryption.Seal(cluster); err != nil {
		return o, want, err
	}
	o.Directory, o.LeaveOnMasters = backupcmd.BackupDirectory(base, f.backups), f.leave
	o.Copies.To = cluster.Spec.Backup.Copies
	want.Openers, err = backupcmd.Openers(c, cluster, base, f.identity, f.encryption.PassphraseFile)
	for i, opener := range want.Openers { // the passphrase may be only for the backup of the current state
		if _, isPassphrase := opener.(*age.ScryptIdentity); isPassphrase {
			want.Openers[i] = backup.Optional{Identity: opener}
		}
	}
	return o, want, err
}

// rebuild shows what would be done and lost, confirms the cluster's name, and runs the
// workflow. It calls workflow after plan, because recover runs the way that its plan chose.
func (f *rebuildFlags) rebuild(c *cobra.Command, cluster *inventory.Cluster, base string, args []string, what string,
	plan func(context.Context, *session.Session, func(string)) (session.Plan, error), workflow func() session.Workflow) error {
	if f.confirm != "" {
		if err := cli.ConfirmName(c, cluster.Metadata.Name, f.confirm, what); err != nil {
			return err
		}
	}
	s := cli.ConnectPastLost(c, cluster, base, f.lost)
	defer s.Close()
	s.Operation = cli.Operation(c, cluster, args)
	shown := c.ErrOrStderr()
	if f.planOnly && f.run.Output != "json" {
		shown = c.OutOrStdout()
	}
	p, err := plan(c.Context(), s, func(text string) { fmt.Fprintf(shown, "%s\n\n", text) })
	if err != nil {
		return err
	}
	if f.planOnly {
		return approval.ShowPlan(c, p, f.run)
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
	return report.End(c, workflow().Run(c.Context(), s, nil, run), run.Tally)
}
