package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/objects/stored"
)

const deletedHelp = `--deleted lists what was deleted and when: in the cluster's history and its log of
changes, or in the history that the backup in --from holds. It leaves out what the cluster
deletes all the time, such as a Deployment's pods, and the contents of a deleted namespace.`

// DeletedOutput is the output of `backup objects --deleted -o json`.
type DeletedOutput struct {
	// Deleted is sorted by revision. It covers what came after FromRevision, whose time was about Since.
	Deleted      []stored.Deletion `json:"deleted"`
	FromRevision int64             `json:"fromRevision"`
	Since        time.Time         `json:"since,omitzero"`
}

// listed returns the history whose deletions --deleted lists.
func (u *deletionSearch) listed(ctx context.Context) (source, error) {
	if u.from != "" {
		e, err := u.verified(u.c, u.cluster, u.base, backup.Expected{Openers: u.openers})
		if err != nil {
			return source{}, err
		}
		return u.scan(ctx, "the history in the backup "+backup.Name(e.Manifest.Time), e)
	}
	s, err := u.saveHistory(ctx)
	if err == nil {
		u.tell("the history is kept in the backup " + u.live.Path)
	}
	if !u.cluster.Spec.Backup.Log {
		return s, err
	}
	logged, unread := u.loggedDay(ctx)
	if unread != nil {
		u.tell("warning: " + logName + " cannot be read: " + unread.Error())
		return s, err
	}
	// The log is a few seconds behind the cluster.
	var newest int64
	for _, d := range logged.past.Deletions {
		newest = d.Revision
	}
	for _, d := range s.past.Deletions {
		if d.Revision > newest {
			logged.past.Deletions = append(logged.past.Deletions, d)
		}
	}
	return logged, nil
}

func (u *deletionSearch) listDeleted(ctx context.Context, out io.Writer, output string) error {
	s, err := u.listed(ctx)
	if err != nil {
		return err
	}
	all := s.past.Notable(u.namespaces)
	if output == "json" {
		return format.WriteJSON(out, DeletedOutput{Deleted: all, FromRevision: s.past.From, Since: s.past.Since})
	}
	if len(all) == 0 {
		_, err := fmt.Fprintf(out, "no deletion in %s\n", s)
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "DELETED\tREVISION\tNAMESPACE\tOBJECT\tSTATE")
	for _, d := range all {
		state := yesNo(d.Finished, "gone", "terminating")
		if !s.past.Reaches(d) {
			state += "; began before this history"
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%s/%s\t%s\n", strings.TrimPrefix(d.When(), "at "), d.Revision, cmp.Or(d.Namespace, "-"), d.Kind(), d.Name, state)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\nfrom %s\n", s)
	return err
}
