package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/units"
)

func newBackupList() *cobra.Command {
	var output, directory string
	var places CopyFlags
	c := inventoryOrBackups(&cobra.Command{
		Use:   "list INVENTORY|DIRECTORY",
		Short: "List the backups on this machine, and their copies elsewhere",
		Long: `list shows the backups of the inventory's cluster, or those in a directory, newest
first. VERIFIED is when the backup last passed all checks, in "backup create" or
"backup verify".

With --copies or --copy-to it also lists the copies at those locations and at
spec.backup.copies. Otherwise it makes no connection.`,
		Example: `  ha-install backup list inventory.yaml
  ha-install backup list --copies inventory.yaml
  ha-install backup list -o json /srv/backups`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	places.addTo(c)
	c.Flags().BoolVar(&places.listCopies, "copies", false, "also list the copies at each copy location")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := findBackups(c, args[0], directory)
		if err != nil {
			return err
		}
		kept, err := places.list(c, f)
		if err != nil {
			return err
		}
		rows := make([]BackupRow, 0, len(f.all))
		for _, e := range f.all {
			rows = append(rows, rowOf(e, time.Now()))
		}
		if output == "json" {
			all := ListOutput{Directory: f.directory, Backups: rows, Copies: kept}
			return errors.Join(format.WriteJSON(c.OutOrStdout(), all), listErrors(kept))
		}
		return errors.Join(renderBackups(c.OutOrStdout(), f.directory, rows), renderLocations(c.OutOrStdout(), kept), listErrors(kept))
	}
	return c
}

// BackupRow is one backup in `list -o json`.
type BackupRow struct {
	Path     string        `json:"path"`
	Cluster  string        `json:"cluster,omitempty"`
	Time     time.Time     `json:"time,omitzero"`
	Age      units.Seconds `json:"ageSeconds"`
	Bytes    int64         `json:"bytes"`
	Revision int64         `json:"revision"`
	Keys     int64         `json:"keys"`
	Quorum   bool          `json:"quorum"`
	// Secrets is true if the backup includes the CA set and the encryption key.
	Secrets  bool      `json:"secrets"`
	Verified time.Time `json:"verified,omitzero"`
	Err      string    `json:"error,omitempty"` // why the manifest is invalid
}

func rowOf(e backup.Entry, now time.Time) BackupRow {
	m := e.Manifest
	if e.Err != nil {
		return BackupRow{Path: e.Path, Err: e.Err.Error()}
	}
	return BackupRow{
		Path: e.Path, Cluster: m.Cluster, Time: m.Time, Age: units.Seconds(now.Sub(m.Time).Truncate(time.Second)), Bytes: m.Snapshot.Bytes,
		Revision: m.Snapshot.Revision, Keys: m.Snapshot.Keys, Quorum: m.Quorum, Secrets: m.Keys != nil, Verified: e.Verified,
	}
}

func renderBackups(out io.Writer, where string, rows []BackupRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintf(out, "no backup in %s\n", where)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tCLUSTER\tAGE\tSIZE\tREVISION\tKEYS\tQUORUM\tSECRETS\tVERIFIED")
	for _, r := range rows {
		if r.Err != "" {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\t-\t-\tno: %s\n", filepath.Base(r.Path), r.Err)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\n", filepath.Base(r.Path), r.Cluster, format.Age(r.Age.Duration()), units.Bytes(r.Bytes), r.Revision, r.Keys,
			yesNo(r.Quorum, "yes", "NO"), yesNo(r.Secrets, "encrypted", "none"), r.Verified.Local().Format(time.DateTime))
	}
	return w.Flush()
}

func yesNo(is bool, yes, no string) string {
	if is {
		return yes
	}
	return no
}

func newBackupVerify() *cobra.Command {
	var output, directory, identity, phrase string
	var all, offline bool
	var boots bootFlags
	c := inventoryOrBackups(&cobra.Command{
		Use:   "verify INVENTORY|DIRECTORY",
		Short: "Check that backups are intact",
		Long: `verify repeats all checks of "create" on local backups. It reports:

  - a missing or edited manifest
  - a snapshot that is empty, truncated, swapped or altered by even one bit
  - a database that is unreadable or does not match the manifest
  - missing or altered keys
  - a backup of another cluster

Given an inventory, it checks the newest backup, or all with --all. It compares the
CA fingerprint with that of the reachable masters, unless you pass --offline. Given
a backup or a directory of backups, it checks them all and contacts no host.

--identity or --passphrase-file decrypts the keys in memory. They must hold this
cluster's complete CA set and the encryption-at-rest key. Without these flags,
verify only compares their checksum.

` + bootHelp + `

The exit code is 15 if a backup is damaged.`,
		Example: `  ha-install backup verify inventory.yaml
  ha-install backup verify --boot --identity key.txt inventory.yaml
  ha-install backup verify --identity key.txt /srv/backups/prod/2026-11-23T04-05-06Z`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	c.Flags().BoolVar(&all, "all", false, "verify all backups of the inventory's cluster, not only the newest")
	c.Flags().BoolVar(&offline, "offline", false, "do not contact any host")
	c.Flags().StringVar(&identity, "identity", "", "decrypt and check the keys with the age identities (AGE-SECRET-KEY-1...) in this file")
	c.Flags().StringVar(&phrase, "passphrase-file", "", "decrypt and check the keys with the passphrase in the first line of this file")
	boots.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		openers, err := backup.LoadIdentities(identity, phrase)
		if err != nil {
			return &exitcode.UsageError{Err: err}
		}
		f, err := findBackups(c, args[0], directory)
		if err == nil {
			err = f.requireAny()
		}
		if err != nil {
			return err
		}
		bundle, err := boots.bundlePath(f.cluster, f.base)
		if err != nil {
			return err
		}
		want := backup.Expected{Openers: openers}
		if f.cluster != nil {
			want.Cluster = f.cluster.Metadata.Name
			if !all {
				f.all = f.all[:1]
			}
			if !offline {
				want.CASHA256 = fingerprint(c, f)
			}
		}
		reports, err := verifyAll(c.Context(), f.all, want)
		if err != nil {
			return err
		}
		result := VerifyOutput{Backups: reports}
		if output != "json" {
			renderVerified(c.OutOrStdout(), reports)
		}
		if boots.on && reports[0].Whole {
			r, err := boots.testRestore(c, f.all[0], bundle, openers)
			if err == nil && output != "json" {
				err = errors.Join(blank(c.OutOrStdout()), r.Write(c.OutOrStdout(), boots.namespaces))
			}
			if err != nil {
				return err
			}
			result.Boot = &r
		}
		if output == "json" {
			if err := format.WriteJSON(c.OutOrStdout(), result); err != nil {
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
	return c
}

func blank(out io.Writer) error {
	_, err := fmt.Fprintln(out)
	return err
}

// fingerprint asks the masters for their CA fingerprint. If none answers, it warns
// and returns "".
func fingerprint(c *cobra.Command, f backupSet) string {
	site := session.ConnectAsync(c.Context(), f.cluster, f.base, session.SSH)
	defer site.Close()
	sum := snapshot.CAFingerprint(c.Context(), site)
	if sum == "" {
		fmt.Fprintln(c.ErrOrStderr(), "warning: no master reported its CA fingerprint; only the cluster name ties the backup to this cluster")
	}
	return sum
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
		text += "; secrets encrypted, not decrypted"
	}
	return fmt.Sprintf("%s (%s)", text, format.ShortDuration(r.Took))
}

func newBackupPrune() *cobra.Command {
	var output, directory string
	var keep, days int
	var dry bool
	var places CopyFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "prune INVENTORY",
		Short: "Delete old backups, but never the newest intact one",
		Long: `prune deletes the cluster's backups that neither --keep nor --keep-days retains.
It prints the result and the reason for each backup.

A backup counts as kept only if it passes verification now. A damaged backup is
deleted only if it is older than the kept ones. The newest intact backup is always
kept; if none is intact, nothing is deleted. prune deletes a directory only if its
manifest names this cluster and it holds no other files.

The same rule applies separately at each location in spec.backup.copies and
--copy-to. There, prune verifies the newest copy by reading all of it, and keeps it.`,
		Example: `  ha-install backup prune --keep 7 --keep-days 30 inventory.yaml
  ha-install backup prune --keep 3 --dry-run inventory.yaml`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	c.Flags().IntVar(&keep, "keep", 0, "keep this many of the newest backups")
	c.Flags().IntVar(&days, "keep-days", 0, "keep backups younger than this many days")
	c.Flags().BoolVar(&dry, "dry-run", false, "only show what would be deleted")
	c.MarkFlagsOneRequired("keep", "keep-days")
	places.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if keep < 0 || days < 0 || keep+days == 0 {
			return &exitcode.UsageError{Err: errors.New("--keep and --keep-days: want a number above 0; nothing was deleted")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		store := backup.In(BackupDirectory(base, directory), cluster.Metadata.Name)
		rule := backup.Rule{Keep: keep, Younger: time.Duration(days) * 24 * time.Hour}
		fates, err := store.PlanPrune(c.Context(), cluster.Metadata.Name, rule, time.Now())
		if err != nil {
			return err
		}
		elsewhere, err := places.locations(cluster)
		if err != nil {
			return err
		}
		rows, err := prune(store, fates, dry)
		copied, failed := pruneCopies(c, cluster, base, elsewhere, rule, dry)
		err = errors.Join(err, failed)
		if output == "json" {
			return errors.Join(err, format.WriteJSON(c.OutOrStdout(), PruneOutput{Directory: store.Dir(), DryRun: dry, Backups: rows, Copies: copied}))
		}
		return errors.Join(err, renderPruned(c.OutOrStdout(), store.Dir(), rows), renderPrunedCopies(c.OutOrStdout(), copied))
	}
	return c
}

// PrunedRow is the result of pruning for one backup.
type PrunedRow struct {
	Path string `json:"path"`
	Fate string `json:"fate"` // "kept", "deleted" or "would be deleted"; "left" when deleting failed
	Why  string `json:"why"`
}

// prune deletes oldest first, so that an interrupted run leaves the newer backups.
func prune(store backup.Store, fates []backup.PruneDecision, dry bool) ([]PrunedRow, error) {
	rows := make([]PrunedRow, len(fates))
	var failed error
	for i := len(fates) - 1; i >= 0; i-- {
		f := fates[i]
		rows[i] = PrunedRow{Path: f.Path, Fate: "kept", Why: f.Why}
		switch {
		case !f.Remove:
		case dry:
			rows[i].Fate = "would be deleted"
		default:
			rows[i].Fate = "deleted"
			if err := store.Remove(f.Entry); err != nil {
				rows[i].Fate, rows[i].Why = "left", err.Error()
				failed = errors.Join(failed, err)
			}
		}
	}
	return rows, failed
}

func renderPruned(out io.Writer, where string, rows []PrunedRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintf(out, "no backup in %s\n", where)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tRESULT\tWHY")
	for _, r := range rows {
		fmt.Fprintf(w, "%s\t%s\t%s\n", filepath.Base(r.Path), r.Fate, r.Why)
	}
	return w.Flush()
}
