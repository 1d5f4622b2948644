package backupcmd

import (
	"context"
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
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/units"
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

Each copy is verified by reading it back. A failed copy is reported at the end,
with exit code 18 and the command to retry. The local backup is kept.`

// CopyFlags extend or disable the inventory's copy locations.
type CopyFlags struct {
	to         []string
	none       bool
	listCopies bool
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
	site := session.ConnectAsync(ctx, cluster, base, session.SSH)
	return site, func() { site.Close() }
}

func newBackupCopy() *cobra.Command {
	var output, directory string
	var places CopyFlags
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
	places.addTo(c)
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
		o, err := places.locations(f.cluster)
		if err == nil && len(o.To) == 0 {
			err = &exitcode.UsageError{Err: errors.New("no copy location is configured; set spec.backup.copies or pass --copy-to")}
		}
		if err != nil {
			return err
		}
		r, err := backup.Verify(c.Context(), e.Path, backup.Expected{Cluster: f.cluster.Metadata.Name})
		if err == nil {
			err = r.Err()
		}
		if err != nil {
			return err
		}
		site, end := connectForCopies(c.Context(), f.cluster, f.base, o)
		defer end()
		made, err := snapshot.CopyBackup(c.Context(), site, e.Path, o, func(made snapshot.CopyResult) {
			if output != "json" && made.Err == "" {
				fmt.Fprintln(c.OutOrStdout(), made)
			}
		})
		if output == "json" {
			err = errors.Join(format.WriteJSON(c.OutOrStdout(), CopyOutput{Backup: e.Path, Copies: made}), err)
		}
		return err
	}
	return c
}

func inventoryThenNothing(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}

// named is the backup of that name, or the newest.
func (f backupSet) named(name []string) (backup.Entry, error) {
	if err := f.requireAny(); err != nil {
		return backup.Entry{}, err
	}
	if len(name) == 0 {
		return f.all[0], nil
	}
	for _, e := range f.all {
		if filepath.Base(e.Path) == filepath.Base(name[0]) {
			return e, nil
		}
	}
	return backup.Entry{}, fmt.Errorf("%w named %s in %s; `ha-install backup list INVENTORY` lists the backups", ErrNoBackup, name[0], f.directory)
}

func newBackupFetch() *cobra.Command {
	var output, directory, identity, phrase string
	var places CopyFlags
	c := &cobra.Command{
		Use:   "fetch INVENTORY NAME|URL",
		Short: "Download a copy of a backup and verify it",
		Long: `fetch downloads a copy by its URL (LOCATION/CLUSTER/NAME) or by its name. For a
name, it tries each location in spec.backup.copies and --copy-to in turn. The copy
appears in the backup directory only after it passes all checks of "backup verify".
If it is damaged, fetch tries the next location.

"restore --from URL" fetches the same way.`,
		Example: `  ha-install backup fetch inventory.yaml 2026-11-23T04-26-01Z
  ha-install backup fetch inventory.yaml sftp://backup@nas/srv/backups/prod/2026-11-23T04-26-01Z`,
		Args:              cli.UsageArgs(cobra.ExactArgs(2)),
		ValidArgsFunction: inventoryThenNothing,
	}
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	places.addTo(c)
	c.Flags().StringVar(&identity, "identity", "", "decrypt and check the keys with the age identities (AGE-SECRET-KEY-1...) in this file")
	c.Flags().StringVar(&phrase, "passphrase-file", "", "decrypt and check the keys with the passphrase in the first line of this file")
	c.RunE = func(c *cobra.Command, args []string) error {
		openers, err := backup.LoadIdentities(identity, phrase)
		if err != nil {
			return &exitcode.UsageError{Err: err}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		r, err := places.Fetch(c, cluster, base, args[1], BackupDirectory(base, directory), backup.Expected{Openers: openers})
		if err != nil {
			return err
		}
		if output == "json" {
			return format.WriteJSON(c.OutOrStdout(), FetchOutput{Backup: r})
		}
		renderVerified(c.OutOrStdout(), []backup.Report{r})
		return nil
	}
	return c
}

// Fetch downloads a copy by its name or URL.
func (f *CopyFlags) Fetch(c *cobra.Command, cluster *inventory.Cluster, base, from, directory string, want backup.Expected) (backup.Report, error) {
	want.Cluster = cluster.Metadata.Name
	o, err := f.locations(cluster)
	if err != nil {
		return backup.Report{}, err
	}
	if strings.Contains(from, "://") {
		if o.To, from, err = parseCopyURL(o.To, from, cluster.Metadata.Name); err != nil {
			return backup.Report{}, &exitcode.UsageError{Err: err}
		}
	}
	if !backup.IsName(from) {
		return backup.Report{}, &exitcode.UsageError{Err: fmt.Errorf("invalid backup name %s: expected a name such as 2026-11-23T04-26-01Z", from)}
	}
	site, end := connectForCopies(c.Context(), cluster, base, o)
	defer end()
	return snapshot.FetchBackup(c.Context(), site, o, from, directory, want)
}

// parseCopyURL splits a copy's URL into location and backup name. A known location keeps
// its settings, unless the URL has a query.
func parseCopyURL(known []inventory.BackupCopy, from, cluster string) (to []inventory.BackupCopy, name string, err error) {
	bare, query, _ := strings.Cut(from, "?")
	name = path.Base(bare)
	at, ok := strings.CutSuffix(strings.TrimSuffix(bare, "/"), "/"+cluster+"/"+name)
	if !ok || !backup.IsName(name) {
		return nil, "", fmt.Errorf("invalid backup URL: expected LOCATION/%s/NAME, for example s3://bucket/prefix/%s/2026-11-23T04-26-01Z", cluster, cluster)
	}
	if query == "" {
		for _, k := range known {
			if strings.TrimSuffix(k.To, "/") == at {
				return []inventory.BackupCopy{k}, name, nil
			}
		}
	} else {
		at += "?" + query
	}
	c, err := inventory.ParseCopyTo(at)
	return []inventory.BackupCopy{c}, name, err
}

// LocationRow is one location in `list --copies -o json`.
type LocationRow struct {
	Place   string      `json:"place"`
	Err     string      `json:"error,omitempty"`
	Backups []BackupRow `json:"backups"`
}

// list returns the copies at each location; nil without --copies or --copy-to.
func (f *CopyFlags) list(c *cobra.Command, of backupSet) ([]LocationRow, error) {
	if !f.listCopies && len(f.to) == 0 {
		return nil, nil
	}
	if of.cluster == nil {
		return nil, &exitcode.UsageError{Err: errors.New("--copies and --copy-to require an inventory, not a directory")}
	}
	o, err := f.locations(of.cluster)
	if err != nil {
		return nil, err
	}
	site, end := connectForCopies(c.Context(), of.cluster, of.base, o)
	defer end()
	rows := []LocationRow{}
	for _, k := range snapshot.ListCopies(c.Context(), site, o) {
		row := LocationRow{Place: k.Place, Backups: []BackupRow{}}
		if k.Err != nil {
			row.Err = k.Err.Error()
		}
		for _, copied := range k.Copies {
			row.Backups = append(row.Backups, rowOf(copied.Entry(), time.Now()))
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// listErrors joins the errors of the locations that could not be listed.
func listErrors(rows []LocationRow) error {
	var failed error
	for _, r := range rows {
		if r.Err != "" {
			failed = errors.Join(failed, fmt.Errorf("%w could not be listed: %s", exitcode.ErrCopies, r.Err))
		}
	}
	return failed
}

func renderLocations(out io.Writer, rows []LocationRow) error {
	for _, r := range rows {
		if r.Err != "" {
			continue
		}
		fmt.Fprintf(out, "\nCOPIES %s\n", r.Place)
		if err := renderCopies(out, r.Backups); err != nil {
			return err
		}
	}
	return nil
}

func renderCopies(out io.Writer, rows []BackupRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintln(out, "none")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tAGE\tSIZE\tREVISION\tKEYS\tQUORUM\tSECRETS")
	for _, r := range rows {
		if r.Err != "" {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\tno: %s\n", path.Base(r.Path), r.Err)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\t%s\n", path.Base(r.Path), format.Age(r.Age.Duration()), units.Bytes(r.Bytes), r.Revision, r.Keys,
			yesNo(r.Quorum, "yes", "NO"), yesNo(r.Secrets, "encrypted", "none"))
	}
	return w.Flush()
}

// prunedCopyRow is the result of pruning for one copy.
type prunedCopyRow struct {
	Place string `json:"place"`
	PrunedRow
}

// pruneCopies applies the retention rule at every copy location.
func pruneCopies(c *cobra.Command, cluster *inventory.Cluster, base string, o snapshot.CopyOptions, rule backup.Rule, dry bool) ([]prunedCopyRow, error) {
	site, end := connectForCopies(c.Context(), cluster, base, o)
	defer end()
	rows := []prunedCopyRow{}
	var failed error
	for _, p := range snapshot.PruneCopies(c.Context(), site, o, rule, time.Now(), dry) {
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
