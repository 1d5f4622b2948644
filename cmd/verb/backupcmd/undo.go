package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const beforeDeletionHelp = `--before-deletion needs no backup. It takes a namespace as it was just before its
deletion began, and each named object as it was before its own. A KIND without a name
selects those of its objects that were deleted. The moment is looked for in this order:

  1. the cluster's own history, which reaches back five to ten minutes. It is saved
     as a backup on this machine first, so that it cannot expire meanwhile.
  2. the log of changes, unless spec.backup turns it off.
  3. the backup in --from. Without --from, the histories in this machine's backups
     of the last day.

If an object was deleted more than once, the plan names each deletion, and takes the
last. If that may lack the data of an earlier one, as a claim that its controller made
again does, the command refuses until --deletion chooses. The search passes over gaps in
the log, and names them.`

// Selected is what ObjectFlags select.
type Selected struct {
	Set objects.Set
	// Origin is the name of the backup, or of the moment. It is the same when a run is repeated.
	Origin string
	// Moment says when the objects were like this. It is "" for a backup as it is.
	Moment string
	// Again is the command that selects the same objects later, in words. It is "" if the same command does.
	Again string

	undo *stored.Undo // nil unless it is from just before a deletion
}

// Select reads the objects from a backup, or from before their deletion. cluster may be nil.
func (f *ObjectFlags) Select(c *cobra.Command, cluster *inventory.Cluster, base string, names []string) (Selected, error) {
	if !f.beforeDeletion {
		return f.inBackup(c, cluster, base, names)
	}
	u, err := f.newSearch(c, cluster, base, names)
	if err != nil {
		return Selected{}, err
	}
	defer u.close()
	return u.find(c.Context())
}

// find asks one source after another.
func (u *deletionSearch) find(ctx context.Context) (Selected, error) {
	for _, try := range []func(context.Context) (*Selected, error){u.inCluster, u.inLog, u.inFrom, u.inRecentBackups} {
		found, err := try(ctx)
		if err == nil && found != nil && found.undo != nil {
			err = u.weigh(ctx, found)
		}
		if err != nil {
			return Selected{}, err
		}
		if found != nil {
			found.Set.Notes = append(found.Set.Notes, u.unseen()...)
			return *found, nil
		}
	}
	return Selected{}, u.notFound()
}

// deletionSearch goes through the sources of a cluster's past. Each returns nil if it lacks the moment.
type deletionSearch struct {
	*ObjectFlags
	c         *cobra.Command
	cluster   *inventory.Cluster // nil without an inventory
	base      string
	selection objects.Selection
	openers   []age.Identity

	// serve selects through an API server.
	serve func(boot.Options, objects.Selection) (objects.Set, error)

	// These are opened when they are first needed, so that a host that is off costs one wait.
	session *session.Session
	log     *snapshot.Log
	named   *backup.Entry // the backup in --from, verified

	misses   []string            // why each source did not do
	gaps     []stored.Gap        // in what was read of the log
	seen     [][]stored.Deletion // of each source that was read
	scanned  []string            // the paths of the backups among them
	newest   *stored.Past        // of the first source that could be read
	live     backup.Entry        // the snapshot of the cluster, if one was taken
	livePast []stored.Past       // its history, or none
}

func (f *ObjectFlags) newSearch(c *cobra.Command, cluster *inventory.Cluster, base string, names []string) (*deletionSearch, error) {
	if cluster == nil && f.from == "" {
		return nil, &exitcode.UsageError{Err: errors.New("name an inventory, or a backup with --from")}
	}
	openers, err := Openers(c, cluster, base, f.identity, f.phrase)
	if err != nil {
		return nil, err
	}
	selection := objects.Selection{Namespaces: f.namespaces, Names: names}
	serve := func(o boot.Options, s objects.Selection) (objects.Set, error) { return f.boot(c, cluster, base, o, s) }
	return &deletionSearch{ObjectFlags: f, c: c, cluster: cluster, base: base, selection: selection, openers: openers, serve: serve}, nil
}

func (u *deletionSearch) connect(ctx context.Context) *session.Session {
	if u.session == nil {
		u.session = session.ConnectAsync(ctx, u.cluster, u.base, cli.Dial(ctx))
		u.session.Operation = cli.Operation(u.c, u.cluster, nil)
	}
	return u.session
}

func (u *deletionSearch) close() {
	if u.log != nil {
		u.log.Close()
	}
	if u.session != nil {
		_ = u.session.Close() // it was only read
	}
}

// verifiedFrom returns the backup in --from.
func (u *deletionSearch) verifiedFrom() (backup.Entry, error) {
	if u.named == nil {
		e, err := u.verified(u.c, u.cluster, u.base, backup.Expected{Openers: u.openers})
		if err != nil {
			return e, err
		}
		u.named = &e
	}
	return *u.named, nil
}

func (u *deletionSearch) tell(text string) { fmt.Fprintln(u.c.ErrOrStderr(), text) }

func (u *deletionSearch) store() backup.Store {
	return backup.In(BackupDirectory(u.base, u.directory), u.cluster.Metadata.Name)
}

// source is one history.
type source struct {
	name   string
	prefix string // of the objects' keys
	past   stored.Past
	open   opener
}

// opener returns a history from a revision to a later one, and the backup with which it begins.
type opener func(ctx context.Context, first, last int64) (stored.History, backup.Entry, error)

// scan reads the history in a verified backup.
func (u *deletionSearch) scan(ctx context.Context, name string, e backup.Entry) (s source, err error) {
	u.scanned = append(u.scanned, e.Path)
	file := filepath.Join(e.Path, backup.SnapshotFile)
	s = source{name: name, open: func(context.Context, int64, int64) (stored.History, backup.Entry, error) {
		return stored.InSnapshot(file), e, nil
	}}
	if s.prefix, err = backup.StoragePrefix(file, backup.DefaultPrefix); err != nil {
		return s, err
	}
	s.past, err = stored.Scan(ctx, stored.InSnapshot(file), s.prefix, e.Manifest.Snapshot.Compacted, u.namespaces)
	return s, err
}

// saveHistory takes a snapshot, which holds all that etcd has not compacted yet.
func (u *deletionSearch) saveHistory(ctx context.Context) (source, error) {
	seal, err := new(EncryptionFlags).Seal(u.cluster)
	if err != nil {
		return source{}, err
	}
	u.tell("saving the cluster's history, before etcd forgets it")
	o := snapshot.Options{Directory: BackupDirectory(u.base, u.directory), Seal: seal}
	taken, err := snapshot.Take(ctx, u.connect(ctx), o.BeforeRepair(), &phase.Runner{Events: transferReporter(u.c.ErrOrStderr())})
	if err != nil {
		return source{}, err
	}
	u.live = backup.Read(taken.Path)
	s, err := u.scan(ctx, "the cluster's history", u.live)
	if err == nil {
		u.livePast = []stored.Past{s.past}
	}
	return s, err
}

// transferReporter prints how far a long transfer has come, every ten seconds.
func transferReporter(out io.Writer) func(phase.Event) {
	last := time.Now()
	return func(e phase.Event) {
		if t := e.Transfer; t != nil && t.Total > 0 && time.Since(last) >= 10*time.Second {
			last = time.Now()
			fmt.Fprintf(out, "%d %% of the snapshot\n", t.Done*100/t.Total)
		}
	}
}

func (u *deletionSearch) inCluster(ctx context.Context) (*Selected, error) {
	if u.cluster == nil {
		return nil, nil
	}
	s, err := u.saveHistory(ctx)
	if err != nil {
		u.miss("the cluster's history", "it cannot be read: "+err.Error())
		return nil, ctx.Err()
	}
	found, err := u.in(ctx, s)
	if found == nil && err == nil {
		return nil, u.store().Remove(u.live)
	}
	u.tell("the history is kept in the backup " + u.live.Path)
	return found, err
}

// inRecentBackups finds the history that an earlier run has saved, after etcd has forgotten it.
func (u *deletionSearch) inRecentBackups(ctx context.Context) (*Selected, error) {
	const recent = 24 * time.Hour
	if u.from != "" {
		return nil, nil
	}
	mayHaveIt := func(m backup.Manifest) bool {
		holds := func(revision int64) bool { return m.Snapshot.Compacted < revision && revision <= m.Snapshot.Revision }
		return time.Since(m.Time) <= recent || slices.ContainsFunc(u.deletions, holds)
	}
	for s, err := range u.savedHistories(ctx, mayHaveIt) {
		if err != nil {
			return nil, err
		}
		if found, err := u.in(ctx, s); found != nil || err != nil {
			return found, err
		}
	}
	return nil, nil
}

// savedHistories reads the wanted ones of this machine's backups, newest first, unless they were read before.
func (u *deletionSearch) savedHistories(ctx context.Context, wanted func(backup.Manifest) bool) iter.Seq2[source, error] {
	return func(yield func(source, error) bool) {
		all, err := u.store().List()
		if err != nil {
			yield(source{}, err)
			return
		}
		// A trial may run at production's addresses. Only the cluster's own snapshot can show that it is one.
		all = slices.DeleteFunc(all, func(e backup.Entry) bool { return e.Manifest.Snapshot.Trial != u.live.Manifest.Snapshot.Trial })
		ours := ownerOf(u.cluster).Past(all)
		for _, e := range all {
			if e.Err != nil || !ours(e.Manifest) || !wanted(e.Manifest) || slices.Contains(u.scanned, e.Path) {
				continue
			}
			name := "the history in the backup " + filepath.Base(e.Path)
			switch r, err := backup.Verify(ctx, e.Path, backup.Expected{Cluster: u.cluster.Metadata.Name}); {
			case err != nil:
				yield(source{}, err)
				return
			case !r.Whole:
				u.miss(name, "the backup is damaged")
			case !yield(u.scan(ctx, name, e)):
				return
			}
		}
	}
}

// inFrom takes the backup as it is, if it was taken before the deletion.
func (u *deletionSearch) inFrom(ctx context.Context) (*Selected, error) {
	if u.from == "" {
		return nil, nil
	}
	e, err := u.verifiedFrom()
	if err != nil {
		return nil, err
	}
	name := backup.Name(e.Manifest.Time)
	s, err := u.scan(ctx, "the history in the backup "+name, e)
	if err != nil {
		return nil, err
	}
	if found, err := u.in(ctx, s); found != nil || err != nil {
		return found, err
	}
	if len(u.deletions) > 0 && e.Manifest.Snapshot.Revision >= slices.Min(u.deletions) {
		return nil, nil // it may hold what was made after the chosen deletion
	}
	_, err = s.past.Undo(u.selection)
	if notHeld, _ := errors.AsType[*stored.NotHeldError](err); notHeld != nil && notHeld.TooLate {
		return nil, nil // a part is already missing in it
	}
	set, err := u.read(u.c, u.cluster, u.base, e, u.openers, u.selection)
	if missing, is := errors.AsType[*objects.MissingError](err); is {
		u.miss("the backup "+name, "it lacks "+missing.What)
		return nil, nil
	}
	moment := fmt.Sprintf("as in the backup of %s, because no history has the moment of the deletion; later changes are lost",
		e.Manifest.Time.UTC().Format(time.DateTime+"Z"))
	return &Selected{Set: set, Origin: name, Moment: moment, Again: u.withoutSearch()}, err
}

// in reads the selection from one source.
func (u *deletionSearch) in(ctx context.Context, s source) (*Selected, error) {
	if u.newest == nil {
		u.newest = &s.past
	}
	u.seen = append(u.seen, s.past.Deletions)
	undo, err := s.past.Undo(u.selection, u.deletions...)
	if err != nil {
		u.miss(s.String(), err.Error())
		return nil, nil
	}
	first, last := undo.Span()
	o := bootOptions(u.c, u.cluster)
	o.Openers = u.openers
	var history stored.History
	history, o.Backup, err = s.open(ctx, first, last)
	if unreached, is := errors.AsType[*failure.ConflictError](err); is {
		u.miss(s.String(), "it shows the deletion, but "+unreached.What+": "+unreached.Why)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if o.Values, err = undo.Extract(ctx, history, s.prefix); err != nil {
		return nil, err
	}
	if err := undo.Check(o.Values, s.prefix); err != nil {
		u.miss(s.String(), err.Error())
		return nil, nil
	}
	set, err := u.serve(o, undo.Selection())
	if missing, is := errors.AsType[*objects.MissingError](err); is { // an object of that name was deleted, but of another kind
		u.miss(s.String(), "it shows no deletion of "+missing.What)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return u.selected(s, undo, set), nil
}

// selected describes what a source has given, or returns nil if that undoes nothing that was asked for.
func (u *deletionSearch) selected(s source, undo stored.Undo, set objects.Set) *Selected {
	undone := undo.Undone(set)
	if err := undo.Lacks(undone); err != nil {
		u.miss(s.String(), err.Error())
		return nil
	}
	if len(undone) == 0 {
		u.miss(s.String(), "it shows only deletions of objects that come back by themselves, or must be named")
		return nil
	}
	if earlier := undo.Earlier(); len(earlier) > 0 {
		set.Notes = append(set.Notes, "left out what was deleted before its namespace; name it to get it: "+someOf(earlier, stored.Deletion.String))
	}
	u.tell("found the deletion in " + s.name)
	moment := "as just before the deletion of " + someOf(undone, func(d stored.Deletion) string {
		return fmt.Sprintf("%s %s (revision %d)", d.Key, d.When(), d.Revision)
	})
	return &Selected{Set: set, Origin: fmt.Sprint("revision-", undone[0].Revision-1), Moment: moment, Again: u.again(undone), undo: &undo}
}

func (s source) String() string {
	if s.past.Since.IsZero() {
		return fmt.Sprintf("%s (since revision %d)", s.name, max(s.past.From, 1))
	}
	return fmt.Sprintf("%s (since about %s)", s.name, s.past.Since.Format(time.DateTime+"Z"))
}

func (u *deletionSearch) miss(source, why string) { u.misses = append(u.misses, source+": "+why) }

// someOf describes the first deletions, and counts the others.
func someOf(all []stored.Deletion, describe func(stored.Deletion) string) string {
	const shown = 10
	var texts []string
	for _, d := range all[:min(len(all), shown)] {
		texts = append(texts, describe(d))
	}
	if len(all) > shown {
		texts = append(texts, fmt.Sprintf("and %d more", len(all)-shown))
	}
	return strings.Join(texts, ", ")
}

func (u *deletionSearch) notFound() error {
	why := slices.Concat(u.misses, u.unseen())
	if u.newest != nil {
		notable := u.newest.Notable(u.namespaces)
		slices.Reverse(notable)
		if len(notable) > 0 {
			why = append(why, "the newest of these shows the deletion of "+someOf(notable, func(d stored.Deletion) string { return d.String() + " " + d.When() }))
		}
	}
	return &failure.ConflictError{
		What: "no source reaches back to before that deletion",
		Why:  strings.Join(why, "\n     "),
		Run:  "the same command with --from and a backup from before the deletion; ha-install backup list --copies INVENTORY lists the backups",
	}
}
