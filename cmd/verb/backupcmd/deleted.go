package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/stored"
)

const deletedHelp = `--deleted lists what was deleted and when: in the cluster's history and its log of
changes, or in the history that the backup in --from holds. It leaves out what the cluster
deletes all the time, such as a Deployment's pods, and the contents of a deleted namespace.
It names each gap in the log, because it cannot see the deletions there.`

// DeletedOutput is the output of `backup objects --deleted -o json`.
type DeletedOutput struct {
	// Deleted is sorted by revision. It covers what came after FromRevision, whose time was about Since.
	Deleted      []stored.Deletion `json:"deleted"`
	FromRevision int64             `json:"fromRevision"`
	Since        time.Time         `json:"since,omitzero"`
	// Unseen are the stretches since then that no history covers.
	Unseen []stored.Gap `json:"unseen,omitempty"`
}

// listed returns the histories whose deletions --deleted lists.
func (u *deletionSearch) listed(ctx context.Context) ([]source, error) {
	if u.from != "" {
		e, err := u.verifiedFrom()
		if err != nil {
			return nil, err
		}
		s, err := u.scan(ctx, "the history in the backup "+backup.Name(e.Manifest.Time), e)
		return []source{s}, err
	}
	s, err := u.saveHistory(ctx)
	if err == nil {
		u.tell("the history is kept in the backup " + u.live.Path)
	}
	if !u.hasLog() {
		return []source{s}, err
	}
	logged, unread := u.loggedDay(ctx)
	if unread != nil {
		u.tell("warning: " + logName + " cannot be read: " + unread.Error())
		return []source{s}, err
	}
	u.gaps = u.gapsOf(logged)
	if err != nil {
		u.tell("warning: the cluster's history cannot be read, so the list ends where the log does: " + err.Error())
		return logged.stretches, nil
	}
	return append(logged.stretches, s), nil // the log is a few seconds behind the cluster
}

func (u *deletionSearch) listDeleted(ctx context.Context, out io.Writer, output string) error {
	sources, err := u.listed(ctx)
	if err != nil {
		return err
	}
	var lists [][]stored.Deletion
	for _, s := range sources {
		lists = append(lists, s.past.Notable(u.namespaces))
	}
	all := stored.Merge(lists...)
	oldest := slices.MinFunc(sources, func(a, b source) int { return cmp.Compare(a.past.From, b.past.From) })
	if output == "json" {
		return format.WriteJSON(out, DeletedOutput{Deleted: all, FromRevision: oldest.past.From, Since: oldest.past.Since, Unseen: u.gaps})
	}
	summary := strings.Join(append([]string{oldest.String()}, u.unseen()...), "\n")
	if len(all) == 0 {
		_, err := fmt.Fprintf(out, "no deletion in %s\n", summary)
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "DELETED\tREVISION\tNAMESPACE\tOBJECT\tSTATE")
	for _, d := range all {
		state := yesNo(d.Finished, "gone", "terminating")
		if !d.Reached() {
			state += "; began before this history"
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%s/%s\t%s\n", strings.TrimPrefix(d.When(), "at "), d.Revision, cmp.Or(d.Namespace, "-"), d.Kind(), d.Name, state)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\nfrom %s\n", summary)
	return err
}
