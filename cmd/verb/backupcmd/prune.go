package backupcmd

import (
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/duration"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const pruneHelp = `prune deletes the cluster's backups that neither --keep nor --keep-days retains.
It prints the result and the reason for each backup.

A backup counts as kept only if it passes verification now. A damaged backup is
deleted only if it is older than the kept ones. The newest intact backup is always
kept; if none is intact, nothing is deleted. prune deletes a directory only if its
manifest names this cluster and it holds no other files.

The same rule applies separately at each location in spec.backup.copies and
--copy-to. There, prune verifies the newest copy by reading all of it, and keeps it.

Each restore and recovery begins a new history, which "backup list" shows. prune leaves
the backups of a cluster on other hosts alone, even if it has the same name and CA. At a
location, it also leaves the earlier histories of these hosts. --history includes one.`

// historiesFlag holds cluster IDs.
type historiesFlag []quorum.MemberID

func (h *historiesFlag) Type() string { return "ID" }

func (h *historiesFlag) String() string { return strings.Trim(fmt.Sprint([]quorum.MemberID(*h)), "[]") }

func (h *historiesFlag) Set(text string) error {
	var id quorum.MemberID
	if id.UnmarshalText([]byte(text)) != nil {
		return errors.New("want an ID from the column HISTORY of backup list")
	}
	*h = append(*h, id)
	return nil
}

func newBackupPrune() *cobra.Command {
	var output, directory string
	var keep, days int
	var dry bool
	var histories historiesFlag
	var copyTo CopyFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "prune INVENTORY",
		Short: "Delete old backups, but never the newest intact one",
		Long:  pruneHelp,
		Example: `  ha-install backup prune --keep 7 --keep-days 30 inventory.yaml
  ha-install backup prune --keep 3 --dry-run inventory.yaml`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	c.Flags().IntVar(&keep, "keep", 0, "keep this many of the newest backups")
	c.Flags().IntVar(&days, "keep-days", 0, "keep backups younger than this many days")
	c.Flags().BoolVar(&dry, "dry-run", false, "only show what would be deleted")
	c.Flags().Var(&histories, "history", "also count and delete the backups of this history; repeatable")
	c.MarkFlagsOneRequired("keep", "keep-days")
	copyTo.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if keep < 0 || days < 0 || max(keep, days) == 0 {
			return &exitcode.UsageError{Err: errors.New("--keep and --keep-days: want a number above 0; nothing was deleted")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		store := backup.In(BackupDirectory(base, directory), cluster.Metadata.Name)
		rule := backup.Rule{Keep: keep, Younger: time.Duration(min(days, duration.MostDays)) * duration.Day}
		owner := ownerOf(cluster)
		owner.Also = histories
		fates, err := store.PlanPrune(c.Context(), owner, cluster.Metadata.Name, rule, time.Now())
		if err != nil {
			return err
		}
		elsewhere, err := copyTo.locations(cluster)
		if err != nil {
			return err
		}
		if local, _ := store.List(); owner.InTrial(local) { // the plan has read the store
			fmt.Fprintln(c.ErrOrStderr(), "the newest backup of these masters is from a trial restore, so production's destinations are left alone")
			elsewhere = elsewhere.OnMastersOnly()
		}
		rows, err := prune(store, fates, dry)
		copied, failed := pruneCopies(c, cluster, base, owner, elsewhere, rule, dry)
		err = errors.Join(err, failed)
		if output == "json" {
			return errors.Join(err, format.WriteJSON(c.OutOrStdout(), PruneOutput{Directory: store.Dir(), DryRun: dry, Backups: rows, Copies: copied}))
		}
		return errors.Join(err, renderPruned(c.OutOrStdout(), store.Dir(), rows), renderPrunedCopies(c.OutOrStdout(), copied))
	}
	return c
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

// pruneCopies applies the retention rule at every copy location.
func pruneCopies(
	c *cobra.Command, cluster *inventory.Cluster, base string, owner backup.Owner, o snapshot.CopyOptions, rule backup.Rule, dry bool,
) ([]prunedCopyRow, error) {
	s, end := connectForCopies(c.Context(), cluster, base, o)
	defer end()
	rows := []prunedCopyRow{}
	var failed error
	for _, p := range snapshot.PruneCopies(c.Context(), s, owner, o, rule, time.Now(), dry) {
		if p.Err != nil {
			failed = errors.Join(failed, fmt.Errorf("%w was not pruned: %w", exitcode.ErrCopies, p.Err))
		}
		if p.Path == "" {
			continue
		}
		row := prunedCopyRow{p.Place, PrunedRow{Path: p.Path, Fate: "kept", Why: p.Why}}
		switch {
		case p.Err != nil:
			row.Fate, row.Why = "left", p.Err.Error()
		case p.Remove && dry:
			row.Fate = "would be deleted"
		case p.Remove:
			row.Fate = "deleted"
		}
		rows = append(rows, row)
	}
	if cluster.Spec.Backup.Log && !dry && failed == nil {
		if err := snapshot.PruneLogs(c.Context(), s, o); err != nil {
			failed = fmt.Errorf("%w was not pruned: %w", exitcode.ErrCopies, err)
		}
	}
	return rows, failed
}

func renderPrunedCopies(out io.Writer, rows []prunedCopyRow) error {
	if len(rows) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nCOPY\tRESULT\tWHY\tLOCATION")
	for _, r := range rows {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", path.Base(r.Path), r.Fate, r.Why, r.Place)
	}
	return w.Flush()
}
