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
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/units"
)

func newBackupList() *cobra.Command {
	var output, directory string
	var copyTo CopyFlags
	c := inventoryOrBackups(&cobra.Command{
		Use:   "list INVENTORY|DIRECTORY",
		Short: "List the backups on this machine, and their copies elsewhere",
		Long: `list shows the backups of the inventory's cluster, or those in a directory, newest
first. VERIFIED is when the backup last passed all checks, in "backup create" or
"backup verify". NEEDS KEY names the keys that have encrypted its Secrets.
HISTORY is etcd's cluster ID, which changes with each restore and recovery. It tells a
restored cluster's backups from those of the one that it came from.

With --copies or --copy-to it also lists the copies at those locations and at
spec.backup.copies. Otherwise it makes no connection.`,
		Example: `  ha-install backup list inventory.yaml
  ha-install backup list --copies inventory.yaml
  ha-install backup list -o json /srv/backups`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	copyTo.addTo(c)
	c.Flags().BoolVar(&copyTo.listCopies, "copies", false, "also list the copies at each copy location")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := findBackups(c, args[0], directory)
		if err != nil {
			return err
		}
		kept, err := copyTo.list(c, f)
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

func rowOf(e backup.Entry, now time.Time) BackupRow {
	m := e.Manifest
	if e.Err != nil {
		return BackupRow{Path: e.Path, Err: e.Err.Error()}
	}
	return BackupRow{
		Path: e.Path, Cluster: m.Cluster, Time: m.Time, Age: units.Seconds(now.Sub(m.Time).Truncate(time.Second)), Bytes: m.Snapshot.Bytes,
		Revision: m.Snapshot.Revision, Keys: m.Snapshot.Keys, Quorum: m.Quorum, Secrets: m.Keys != nil, Verified: e.Verified,
		EncryptedWith: unlessEmpty(m.Snapshot.EncryptedWith), History: m.ClusterID, Master: m.From,
	}
}

func renderBackups(out io.Writer, where string, rows []BackupRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintf(out, "no backup in %s\n", where)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tCLUSTER\tAGE\tSIZE\tREVISION\tKEYS\tQUORUM\tSECRETS\tVERIFIED\tNEEDS KEY\tHISTORY")
	for _, r := range rows {
		if r.Err != "" {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\t-\t-\tno: %s\n", filepath.Base(r.Path), r.Err)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\t%s\n",
			filepath.Base(r.Path), r.Cluster, format.Age(r.Age.Duration()), units.Bytes(r.Bytes), r.Revision, r.Keys,
			yesNo(r.Quorum, "yes", "NO"), yesNo(r.Secrets, "encrypted", "none"), r.Verified.Local().Format(time.DateTime), neededKeys(r), historyOf(r))
	}
	return w.Flush()
}

func yesNo(is bool, yes, no string) string {
	if is {
		return yes
	}
	return no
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
	s, end := connectForCopies(c.Context(), of.cluster, of.base, o)
	defer end()
	rows := []LocationRow{}
	for _, k := range snapshot.ListCopies(c.Context(), s, o) {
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
	fmt.Fprintln(w, "BACKUP\tAGE\tSIZE\tREVISION\tKEYS\tQUORUM\tSECRETS\tHISTORY")
	for _, r := range rows {
		if r.Err != "" {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\tno: %s\n", path.Base(r.Path), r.Err)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\n", path.Base(r.Path), format.Age(r.Age.Duration()), units.Bytes(r.Bytes), r.Revision, r.Keys,
			yesNo(r.Quorum, "yes", "NO"), yesNo(r.Secrets, "encrypted", "none"), historyOf(r))
	}
	return w.Flush()
}

func unlessEmpty(names []string) *[]string {
	if len(names) == 0 {
		return nil
	}
	return &names
}

func neededKeys(r BackupRow) string {
	if r.EncryptedWith == nil {
		return "-"
	}
	return strings.Join(*r.EncryptedWith, ",")
}

// historyOf names a master too, by which a person recognizes the cluster.
func historyOf(r BackupRow) string {
	if r.History == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s)", r.History, r.Master)
}
