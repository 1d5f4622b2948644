package backupcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const copiesHelp = `A finished backup is copied in parallel to every location in spec.backup.copies
and --copy-to:

  sftp://user@host:port/dir   an SSH server, reached as ssh would reach it; its
                              host key is verified
  s3://bucket/prefix          S3-compatible storage; add ?endpoint=https://...&region=...
                              unless the inventory sets them. Keys come from the
                              environment (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY)
                              or from a file, never from arguments
  masters:///dir              a directory on every control plane node, over the
                              existing SSH connections

What goes to SFTP or S3 is sealed for the cluster's identity and the recipients.
Each copy is verified by reading it back. A failed copy is reported at the end,
with exit code 18 and the command to retry. The local backup is kept.`

// CopyFlags extend or disable the inventory's copy locations.
type CopyFlags struct {
	to   []string
	none bool
}

// add adds the flags of a verb that uses all copy locations by default.
func (f *CopyFlags) add(c *cobra.Command) {
	f.addTo(c)
	c.Flags().BoolVar(&f.none, "no-copies", false, "skip the inventory's copy locations")
	c.MarkFlagsMutuallyExclusive("no-copies", "copy-to")
}

func (f *CopyFlags) addTo(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.to, "copy-to", nil, "an additional copy location (sftp://..., s3://..., masters:///dir); repeatable")
}

// locations returns all copy locations: the inventory's, then the command line's.
func (f *CopyFlags) locations(cluster *inventory.Cluster) (snapshot.CopyOptions, error) {
	var o snapshot.CopyOptions
	if f.none {
		return o, nil
	}
	o.To = append(o.To, cluster.Spec.Backup.Copies...)
	for _, text := range f.to {
		c, err := inventory.ParseCopyTo(text)
		if err != nil {
			return o, &exitcode.UsageError{Err: fmt.Errorf("--copy-to: %w; nothing was done", err)}
		}
		o.To = append(o.To, c)
	}
	return o, nil
}

// connectForCopies connects to the hosts only if they store copies. The returned function
// closes the connections.
func connectForCopies(ctx context.Context, cluster *inventory.Cluster, base string, o snapshot.CopyOptions) (*session.Session, func()) {
	if !o.OnMasters() {
		return &session.Session{Cluster: cluster, BaseDir: base}, func() {}
	}
	s := session.ConnectAsync(ctx, cluster, base, cli.Dial(ctx))
	return s, func() { s.Close() }
}

// connectToMasters dials no other host. The caller closes the session.
func connectToMasters(ctx context.Context, cluster *inventory.Cluster, base string) *session.Session {
	masters := *cluster
	masters.Spec.Hosts = cluster.ControlPlanes()
	return session.ConnectAsync(ctx, &masters, base, cli.Dial(ctx))
}

func newBackupCopy() *cobra.Command {
	var output, directory string
	var copyTo CopyFlags
	var encryption EncryptionFlags
	c := &cobra.Command{
		Use:   "copy INVENTORY [NAME]",
		Short: "Copy a backup to the locations that do not have it yet",
		Long: `copy verifies the named backup, by default the newest, and uploads it to each copy
location that lacks it. It reads existing copies and compares them with the backup.

` + copiesHelp,
		Example: `  ha-install backup copy inventory.yaml
  ha-install backup copy inventory.yaml 2026-11-23T04-26-01Z --copy-to sftp://backup@nas/srv/backups`,
		Args:              cli.UsageArgs(cobra.RangeArgs(1, 2)),
		ValidArgsFunction: inventoryThenNothing,
	}
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	copyTo.addTo(c)
	c.Flags().StringVar(&encryption.PassphraseFile, "passphrase-file", "", "seal the copies with the passphrase in the first line of this file, as backup create does")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := findBackups(c, args[0], directory)
		if err != nil {
			return err
		}
		if f.cluster == nil {
			return &exitcode.UsageError{Err: fmt.Errorf("%s is a directory, want an inventory", args[0])}
		}
		e, err := f.named(args[1:])
		if err != nil {
			return err
		}
		o, err := copyTo.locations(f.cluster)
		if err == nil && len(o.To) == 0 {
			err = &exitcode.UsageError{Err: errors.New("no copy location is configured; set spec.backup.copies or pass --copy-to")}
		}
		if err != nil {
			return err
		}
		if err := verifyToCopy(c, e, f.cluster); err != nil {
			return err
		}
		if o.Seal, err = encryption.Seal(f.cluster); err != nil {
			return err
		}
		return sendCopies(c, f, e, o, output)
	}
	return c
}

func sendCopies(c *cobra.Command, f backupSet, e backup.Entry, o snapshot.CopyOptions, output string) (err error) {
	s := connectToMasters(c.Context(), f.cluster, f.base) // they have the identity
	defer s.Close()
	if o, err = o.SealedFor(c.Context(), s, e.Manifest, func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) }); err != nil {
		return err
	}
	made, err := snapshot.CopyBackup(c.Context(), s, e.Path, o, func(made snapshot.CopyResult) {
		if output != "json" && made.Err == "" {
			fmt.Fprintln(c.OutOrStdout(), made)
		}
	})
	if output == "json" {
		err = errors.Join(format.WriteJSON(c.OutOrStdout(), CopyOutput{Backup: e.Path, Copies: made}), err)
	}
	return err
}

func verifyToCopy(c *cobra.Command, e backup.Entry, cluster *inventory.Cluster) error {
	r, err := backup.Verify(c.Context(), e.Path, backup.Expected{Cluster: cluster.Metadata.Name})
	if err != nil {
		return err
	}
	if e.Manifest.Snapshot.Trial {
		fmt.Fprintln(c.ErrOrStderr(), snapshot.TrialNotice)
	}
	return r.Err()
}

func inventoryThenNothing(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}
