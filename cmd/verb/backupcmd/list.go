package backupcmd

import (
	"cmp"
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
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/units"
)

const listHelp = `list shows all backups of the inventory's cluster, newest first: on this machine, on the
masters, and at each location in spec.backup.copies. Given a directory, it shows those in it.

  ENTRIES    how many keys etcd had
  KEYS       whether it holds the cluster's keys, which a restore to new hosts needs
  VERIFIED   when it last passed all checks on this machine
  NEEDS KEY  the keys that have encrypted its Secrets
  HISTORY    etcd's cluster ID, which changes with each restore and recovery
  WHERE      its places; DAMAGED marks one where a file is missing or has the wrong size

A master or a location that does not answer is only a warning. --offline makes no connection.
--copies and --copy-to add a table for each location, and exit with 18 if one cannot be listed.`

func newBackupList() *cobra.Command {
	var f listFlags
	c := inventoryOrBackups(&cobra.Command{
		Use:   "list INVENTORY|DIRECTORY",
		Short: "List all backups: on this machine, on the masters, and at the destinations",
		Long:  listHelp,
		Example: `  ha-install backup list inventory.yaml
  ha-install backup list --offline inventory.yaml
  ha-install backup list -o json /srv/backups`,
	})
	cli.OutputFlag(c, &f.output, "text", "json")
	directoryFlag(c, &f.directory)
	f.copyTo.addTo(c)
	c.Flags().BoolVar(&f.byLocation, "copies", false, "also list each copy location by itself, and fail if one does not answer")
	c.Flags().BoolVar(&f.offline, "offline", false, "list only the backups on this machine")
	c.RunE = f.run
	return c
}

type listFlags struct {
	output, directory   string
	copyTo              CopyFlags
	byLocation, offline bool
}

func (f *listFlags) run(c *cobra.Command, args []string) error {
	set, err := findBackups(c, args[0], f.directory)
	if err != nil {
		return err
	}
	list := ListOutput{Directory: set.directory, All: []FoundRow{}, Backups: []BackupRow{}}
	for _, e := range set.all {
		list.Backups = append(list.Backups, rowOf(e, time.Now()))
		list.add(e, PlaceRow{Place: thisMachine, From: e.Path})
	}
	f.byLocation = f.byLocation || len(f.copyTo.to) > 0
	if set.cluster == nil && f.byLocation {
		return &exitcode.UsageError{Err: errors.New("--copies and --copy-to require an inventory, not a directory")}
	}
	if f.offline && f.byLocation {
		return &exitcode.UsageError{Err: errors.New("--offline makes no connection, so it cannot list the locations of --copies or --copy-to")}
	}
	where := set.directory
	if set.cluster != nil && !f.offline {
		if err := f.addElsewhere(c.Context(), set, &list); err != nil {
			return err
		}
		where += ", and none was found on a master or at a destination"
	}
	for _, why := range list.NotListed {
		fmt.Fprintln(c.ErrOrStderr(), "warning: the list may lack backups: "+format.Indent(why))
	}
	out := c.OutOrStdout()
	if f.output == "json" {
		return errors.Join(format.WriteJSON(out, list), listErrors(list.Copies))
	}
	return errors.Join(renderBackups(out, where, list.All), renderLocations(out, list.Copies), listErrors(list.Copies))
}

func rowOf(e backup.Entry, now time.Time) BackupRow {
	m := e.Manifest
	if e.Err != nil {
		return BackupRow{Path: e.Path, Err: e.Err.Error()}
	}
	row := BackupRow{
		Path: e.Path, Cluster: m.Cluster, Time: m.Time, Age: units.Seconds(now.Sub(m.Time).Truncate(time.Second)), Bytes: m.Snapshot.Bytes,
		Revision: m.Snapshot.Revision, Keys: m.Snapshot.Keys, Quorum: m.Quorum, Secrets: m.Keys != nil, Verified: e.Verified,
		EncryptedWith: unlessEmpty(m.Snapshot.EncryptedWith), History: m.ClusterID, Master: m.From,
	}
	if e.Incomplete != nil {
		row.Incomplete = e.Incomplete.Error()
	}
	return row
}

func renderBackups(out io.Writer, where string, rows []FoundRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintf(out, "no backup in %s\n", where)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tCLUSTER\tAGE\tSIZE\tREVISION\tENTRIES\tQUORUM\tKEYS\tVERIFIED\tNEEDS KEY\tHISTORY\tWHERE")
	var damage strings.Builder
	for _, r := range rows {
		name := filepath.Base(r.Path)
		for _, at := range r.Places {
			if at.Damage != "" {
				fmt.Fprintf(&damage, "DAMAGED  %s (%s): %s\n", name, at.Place, at.Damage)
			}
		}
		if r.Err != "" {
			fmt.Fprintf(w, "%s%s\t%s\n", name, strings.Repeat("\t-", 10), r.where())
			continue
		}
		verified := "-"
		if !r.Verified.IsZero() && r.Incomplete == "" {
			verified = r.Verified.Local().Format(time.DateTime)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n", name, r.Cluster, format.Age(r.Age.Duration()), units.Bytes(r.Bytes),
			r.Revision, r.Keys, yesNo(r.Quorum, "yes", "NO"), yesNo(r.Secrets, "yes", "NO"), verified, neededKeys(r.BackupRow), historyOf(r.BackupRow), r.where())
	}
	if damage.Len() > 0 {
		fmt.Fprint(w, "\n"+damage.String())
	}
	return w.Flush()
}

func yesNo(is bool, yes, no string) string {
	if is {
		return yes
	}
	return no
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
	fmt.Fprintln(w, "BACKUP\tAGE\tSIZE\tREVISION\tENTRIES\tQUORUM\tKEYS\tHISTORY")
	for _, r := range rows {
		if damage := cmp.Or(r.Err, r.Incomplete); damage != "" {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\t-\tDAMAGED: %s\n", path.Base(r.Path), damage)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\n", path.Base(r.Path), format.Age(r.Age.Duration()), units.Bytes(r.Bytes), r.Revision, r.Keys,
			yesNo(r.Quorum, "yes", "NO"), yesNo(r.Secrets, "yes", "NO"), historyOf(r))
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
