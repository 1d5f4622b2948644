package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const verifyHelp = `verify repeats all checks of "create" on local backups. It reports:

  - a missing or edited manifest
  - a snapshot that is empty, truncated, swapped or altered by even one bit
  - a database that is unreadable or does not match the manifest
  - missing or altered keys
  - a backup of another cluster

Given an inventory, it checks the newest backup, or all with --all. It compares the
CA fingerprint with that of the reachable masters, unless you pass --offline. Given
a backup or a directory of backups, it checks them all and contacts no host.

verify decrypts the keys in memory with the cluster's identity, which it finds on this
machine or on a master. They must hold this cluster's complete CA set and the
encryption-at-rest key. Of keys that are sealed for others, it only compares the checksum.
With --identity it tries only that file, and fails if that does not open the keys.

` + bootHelp + `

` + proveHelp + `

The exit code is 15 if a backup is damaged.`

func newBackupVerify() *cobra.Command {
	var f verifyFlags
	c := inventoryOrBackups(&cobra.Command{
		Use:   "verify INVENTORY|DIRECTORY",
		Short: "Check that backups are intact",
		Long:  verifyHelp,
		Example: `  ha-install backup verify inventory.yaml
  ha-install backup verify --boot inventory.yaml
  ha-install backup verify --prove inventory.yaml
  ha-install backup verify --identity key.txt /srv/backups/prod/2026-11-23T04-05-06Z`,
	})
	cli.OutputFlag(c, &f.output, "text", "json")
	directoryFlag(c, &f.directory)
	c.Flags().BoolVar(&f.all, "all", false, "verify all backups of the inventory's cluster, not only the newest")
	c.Flags().BoolVar(&f.offline, "offline", false, "do not contact any host")
	c.Flags().StringVar(&f.identity, "identity", "", "decrypt and check the keys with the age identities (AGE-SECRET-KEY-1...) in this file")
	c.Flags().StringVar(&f.phrase, "passphrase-file", "", "decrypt and check the keys with the passphrase in the first line of this file")
	f.boots.add(c)
	c.MarkFlagsMutuallyExclusive("prove", "all")
	c.RunE = f.run
	return c
}

type verifyFlags struct {
	output, directory, identity, phrase string
	all, offline                        bool
	boots                               bootFlags
}

func (f *verifyFlags) run(c *cobra.Command, args []string) error {
	openers, err := namedOpeners(f.identity, f.phrase)
	if err != nil {
		return err
	}
	set, err := findBackups(c, args[0], f.directory)
	if err == nil && !f.boots.prove {
		err = set.requireAny()
	}
	if err != nil {
		return err
	}
	openers = append(openers, f.found(c, set)...)
	newest := bootOptions(c, set.cluster)
	newest.Openers = openers
	if newest.Bundle, err = f.boots.bundlePath(c, set.cluster, set.base); err != nil {
		return err
	}
	want := backup.Expected{Openers: openers}
	if set.cluster != nil {
		want.Cluster = set.cluster.Metadata.Name
	}
	if f.boots.prove {
		proof := &proofRun{c: c, set: set, want: want, offline: f.offline, boot: newest}
		return proof.prove(f.output, f.boots.namespaces)
	}
	if set.cluster != nil && !f.offline {
		want.CASHA256, want.FormerCAs = fingerprints(c, set)
	}
	if set.cluster != nil && !f.all {
		set.all = set.all[:1]
	}
	reports, err := verifyAll(c.Context(), set.all, want)
	if err != nil {
		return err
	}
	newest.Backup = set.all[0]
	return reportVerified(c, f.output, reports, f.boots, newest)
}

// found returns the openers that no flag names. It asks no master under --offline.
func (f *verifyFlags) found(c *cobra.Command, set backupSet) []age.Identity {
	if f.identity != "" {
		return nil
	}
	if f.offline {
		set.cluster = nil
	}
	return []age.Identity{foundOpener(c.Context(), set.cluster, set.base)}
}

// reportVerified prints the reports. With --boot it test-restores the newest backup, if
// that is intact. It returns ErrDamaged if any backup is damaged.
func reportVerified(c *cobra.Command, output string, reports []backup.Report, boots bootFlags, newest boot.Options) error {
	out, result := c.OutOrStdout(), VerifyOutput{Backups: reports}
	if output != "json" {
		renderVerified(out, reports)
	}
	if boots.on && reports[0].Whole {
		r, err := testRestore(c, newest)
		if err == nil && output != "json" {
			_, err = fmt.Fprintln(out)
			err = errors.Join(err, r.Write(out, boots.namespaces))
		}
		if err != nil {
			return err
		}
		result.Boot = &r
	}
	if output == "json" {
		if err := format.WriteJSON(out, result); err != nil {
			return err
		}
	}
	for _, r := range reports {
		if !r.Whole {
			return &exitcode.ReportedError{Err: exitcode.ErrDamaged}
		}
	}
	return nil
}

// fingerprints asks the masters for their CA fingerprints. If none answers, it warns
// and returns "".
func fingerprints(c *cobra.Command, f backupSet) (sum string, former []string) {
	s := session.ConnectAsync(c.Context(), f.cluster, f.base, cli.Dial(c.Context()))
	defer s.Close()
	sum = snapshot.CAFingerprint(c.Context(), s)
	if sum == "" {
		fmt.Fprintln(c.ErrOrStderr(), "warning: no master reported its CA fingerprint; only the cluster name ties the backup to this cluster")
	}
	return sum, snapshot.FormerCAs(c.Context(), s)
}

func verifyAll(ctx context.Context, all []backup.Entry, want backup.Expected) ([]backup.Report, error) {
	reports := make([]backup.Report, 0, len(all))
	for _, e := range all {
		r, err := backup.Verify(ctx, e.Path, want)
		if err != nil {
			return nil, err
		}
		reports = append(reports, r)
	}
	return reports, nil
}

func renderVerified(out io.Writer, reports []backup.Report) {
	for _, r := range reports {
		if r.Whole {
			fmt.Fprintf(out, "intact   %s  %s\n", r.Path, verifiedSummary(r))
			continue
		}
		fmt.Fprintf(out, "DAMAGED  %s\n", r.Path)
		for _, d := range r.Damage {
			fmt.Fprintf(out, "         %-18s  %s\n", d.Kind, d.What)
		}
	}
}

// verifiedSummary describes what was verified in an intact backup.
func verifiedSummary(r backup.Report) string {
	s := r.Manifest.Snapshot
	text := fmt.Sprintf("%s, revision %d, %d keys", units.Bytes(s.Bytes), s.Revision, s.Keys)
	if s.Hash != nil {
		text += ", hash matched the members"
	}
	switch {
	case r.Manifest.Keys == nil:
		text += "; holds no secrets"
	case r.Opened:
		text += "; secrets decrypted, CA matches"
	default:
		text += "; secrets encrypted, not decrypted: that needs --identity or --passphrase-file"
	}
	if len(r.EncryptedWith) > 0 {
		text += "; Secrets need " + strings.Join(r.EncryptedWith, ", ")
	}
	return fmt.Sprintf("%s (%s)", text, format.ShortDuration(r.Took))
}
