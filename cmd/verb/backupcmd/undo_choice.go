package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// weigh names the other deletions of the objects that were found. It refuses if the user may well mean one of them.
func (u *deletionSearch) weigh(ctx context.Context, found *Selected) error {
	unread := u.lookBack(ctx, found)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if unread != nil {
		found.Set.Notes = append(found.Set.Notes, "warning: an earlier deletion of the same name may be missing here: "+unread.Error())
	}
	var doubts, commands []string
	for _, c := range found.undo.Choices(found.Set, stored.Merge(u.seen...)) {
		if c.Doubt == "" {
			found.Set.Notes = append(found.Set.Notes, u.describeOthers(c)...)
			continue
		}
		doubts = append(doubts, fmt.Sprintf("%s was deleted %d times; %s", c.Chosen.Key, len(c.Others)+1, c.Doubt))
		for _, d := range stored.Merge(c.Others, []stored.Deletion{c.Chosen}) {
			commands = append(commands, u.selects(d, c))
		}
	}
	if len(doubts) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: "several deletions fit, and they would bring back different data",
		Why:  strings.Join(append(doubts, u.unseen()...), "\n     "),
		Run:  "choose one deletion of each object; a later one may be that of an empty replacement\n       " + strings.Join(commands, "\n       "),
	}
}

func (u *deletionSearch) describeOthers(c stored.Choice) []string {
	lines := []string{fmt.Sprintf("%s was deleted %d times; this takes back the deletion %s (revision %d)",
		c.Chosen.Key, len(c.Others)+1, c.Chosen.When(), c.Chosen.Revision)}
	for _, d := range c.Others {
		lines = append(lines, u.selects(d, c))
	}
	return lines
}

// selects names one deletion of a choice, with the command that undoes it.
func (u *deletionSearch) selects(d stored.Deletion, c stored.Choice) string {
	command := fmt.Sprintf("the same command with --deletion %d", d.Revision)
	switch {
	case !d.Reached():
		command = "it began before the history that shows it; give --from and an older backup, without --before-deletion"
	case slices.Contains(u.deletions, c.Chosen.Revision):
		command += fmt.Sprintf(" in place of --deletion %d", c.Chosen.Revision)
	}
	return fmt.Sprintf("for %s as before its deletion %s (revision %d): %s", d.Key, d.When(), d.Revision, command)
}

// again returns the command that finds the same objects, even after the user has deleted those that stand in for them.
func (u *deletionSearch) again(undone []stored.Deletion) string {
	var flags []string
	for _, d := range undone {
		mayBeMadeAgain := d.Kind() == objects.Claims || d.Kind() == objects.Namespaces
		if mayBeMadeAgain && !slices.Contains(u.deletions, d.Revision) {
			flags = append(flags, fmt.Sprint("--deletion ", d.Revision))
		}
	}
	if len(flags) == 0 {
		return ""
	}
	return "the same command with " + strings.Join(flags, " ")
}

// lookBack reads the time before the found objects were made, in which others of their names may have been deleted.
func (u *deletionSearch) lookBack(ctx context.Context, found *Selected) error {
	deleted := found.undo.Deleted(found.Set)
	if len(deleted) == 0 {
		return nil
	}
	byAge := func(a, b objects.Object) int { return a.Created.Compare(b.Created) }
	oldest, youngest := slices.MinFunc(deleted, byAge), slices.MaxFunc(deleted, byAge)
	since, until := oldest.Created.Add(-stored.StandInTime), youngest.Created
	return errors.Join(u.lookBackInLog(ctx, since, until), u.lookBackInBackups(ctx, since, until), u.lookBackInFrom(ctx, found, youngest))
}

func (u *deletionSearch) lookBackInLog(ctx context.Context, since, until time.Time) error {
	if !u.hasLog() {
		return nil
	}
	part, err := u.scanLog(ctx, since, until, "")
	if errors.Is(err, snapshot.ErrNoLog) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s cannot be read: %w", logName, err)
	}
	for _, s := range part.stretches {
		u.seen = append(u.seen, s.past.Deletions)
	}
	gaps := stored.Gaps(part.reach)
	if end := part.stretches[len(part.stretches)-1].past.Until; until.Sub(end) > time.Minute { // the log breaks off before
		gaps = u.gapsOf(part)
	}
	for _, gap := range gaps {
		if gap.From.Before(until) && !slices.Contains(u.gaps, gap) {
			u.gaps = append(u.gaps, gap)
		}
	}
	return nil
}

// lookBackInBackups reads the histories that earlier runs have saved.
func (u *deletionSearch) lookBackInBackups(ctx context.Context, since, until time.Time) error {
	if u.cluster == nil {
		return nil
	}
	taken := func(m backup.Manifest) bool {
		return m.Time.After(since) && m.Time.Before(until.Add(stored.StandInTime))
	}
	for s, err := range u.savedHistories(ctx, taken) {
		if err != nil {
			return err
		}
		u.seen = append(u.seen, s.past.Deletions)
	}
	return nil
}

// lookBackInFrom reads the backup in --from, which may hold the original of an object that was made since.
func (u *deletionSearch) lookBackInFrom(ctx context.Context, found *Selected, youngest objects.Object) error {
	if u.from == "" {
		return nil
	}
	e, err := u.verifiedFrom()
	if err != nil {
		return err
	}
	if youngest.Created.After(e.Manifest.Time) {
		found.Set.Notes = append(found.Set.Notes, fmt.Sprintf("warning: %s was made after the backup in --from; %s takes what that backup holds",
			youngest, u.withoutSearch()))
	}
	if slices.Contains(u.scanned, e.Path) {
		return nil
	}
	s, err := u.scan(ctx, "", e)
	u.seen = append(u.seen, s.past.Deletions)
	return err
}

// withoutSearch is the command that takes --from as it is.
func (u *deletionSearch) withoutSearch() string {
	if len(u.deletions) > 0 {
		return "the same command without --before-deletion and --deletion"
	}
	return "the same command without --before-deletion"
}

// unseen says which stretches of the cluster's past could not be searched.
func (u *deletionSearch) unseen() (lines []string) {
	for _, gap := range u.gaps {
		lines = append(lines, fmt.Sprintf("%s lacks %s; a deletion in that time is not seen", logName, gap))
	}
	return lines
}
