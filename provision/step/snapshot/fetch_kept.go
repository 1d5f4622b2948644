package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

const fetchPhase = "fetch-backup"

// FetchAtEnd makes the running workflow end by fetching the backups of BeforeChange, also those of interrupted runs.
// After a failure it does so only if etcd has quorum: the repair must not wait for the operator's link.
// A run that was refused changes nothing, so it leaves the backups of earlier runs where they are.
func FetchAtEnd(s *session.Session, o Options) {
	s.Finally(func(ctx context.Context, run *phase.Runner, failed error) error {
		masters, err := onmasters.Survey(ctx, s, onmasters.KeptStore(s.Cluster))
		if len(masters) == 0 {
			return err
		}
		if failed == nil {
			o.sendEarlierRuns(ctx, s, masters, run.Notify)
		}
		due := dueBackups(masters)
		if failed != nil && len(due) == 0 {
			return nil
		}
		if err != nil && len(due) == 0 {
			run.Notify("warning: a master may still have the backup from before the change in " + onmasters.KeptDir + ": " + err.Error())
		}
		if failed != nil && (o.LeaveOnMasters || s.Unchanged() || errors.As(failed, new(*phase.StoppedError)) || !hasQuorum(ctx, s)) {
			for _, copies := range due {
				run.Notify(whereItStays(copies))
			}
			return nil
		}
		if len(due) == 0 || o.LeaveOnMasters { // nothing worth a phase
			o.tidy(ctx, masters, onmasters.KeptStore(s.Cluster), run.Notify)
			return ctx.Err()
		}
		deliver := func(ctx context.Context) error { return o.deliver(ctx, s, masters, failed == nil) }
		return run.Run(ctx, []phase.Stage{phase.One(phase.Phase{Name: fetchPhase, Do: deliver})})
	}, o.fetchPreview(s)...)
}

// fetchPreview is the last step for a plan.
func (o Options) fetchPreview(s *session.Session) []phase.Stage {
	if o.LeaveOnMasters {
		return nil
	}
	fetches := []phase.Change{{Kind: phase.ChangeRun, Name: "the backup", Text: "moved from the masters to " + o.Directory}}
	return []phase.Stage{phase.One(phase.Phase{
		Name: fetchPhase, After: []string{"backup", "survivor", "rebuild"},
		Done: func(ctx context.Context) (bool, error) {
			masters, _ := onmasters.Survey(ctx, s, onmasters.KeptStore(s.Cluster)) // the run warns of a master that does not answer
			return len(dueBackups(masters)) == 0, ctx.Err()
		},
		Do:      func(context.Context) error { return session.ErrReadOnly },
		Explain: phase.Explains(fetches...),
		Foresee: func(ctx context.Context, pending []string) (phase.State, []phase.Change, error) {
			if len(s.Cluster.ControlPlanes()) == 1 && slices.Equal(pending, []string{"backup"}) && hasQuorum(ctx, s) {
				return phase.AlreadyDone, nil, nil // an only master's backup is fetched before the change
			}
			return phase.ToChange, fetches, nil
		},
	})}
}

func hasQuorum(ctx context.Context, s *session.Session) bool {
	return s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, NoSpace: true}).State.HasQuorum()
}

// Fetch is the step for a workflow that cannot use FetchAtEnd, because its masters are off by then. It only
// warns if it fails, so that the workflow goes on.
func Fetch(s *session.Session, o Options) phase.Phase {
	text := "fetched from the masters, unless this machine has it"
	if o.LeaveOnMasters {
		text = "left on the masters"
	}
	return phase.Phase{
		Name: fetchPhase,
		Do: func(ctx context.Context) error {
			masters, err := onmasters.Survey(ctx, s, onmasters.KeptStore(s.Cluster))
			if len(masters) > 0 {
				o.sendEarlierRuns(ctx, s, masters, phase.Teller(ctx))
				err = o.deliver(ctx, s, masters, true)
			}
			if err != nil && ctx.Err() == nil {
				phase.Tell(ctx, "warning: "+err.Error())
			}
			return ctx.Err()
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: "the backup", Text: text}),
	}
}

// dueBackups returns the copies of each backup whose run has not finished, oldest first.
func dueBackups(masters onmasters.Masters) (due [][]onmasters.Backup) {
	for _, name := range markedNames(masters) {
		if copies := masters.Named(name); len(copies) > 0 {
			due = append(due, copies)
		}
	}
	return due
}

// markedNames returns the names of the backups whose runs have not finished, oldest first.
func markedNames(masters onmasters.Masters) []string {
	marked := map[string]onmasters.Mark{}
	for _, m := range masters {
		maps.Copy(marked, m.Marks)
	}
	return slices.Sorted(maps.Keys(marked))
}

func whereItStays(copies []onmasters.Backup) string {
	fetch := advice.New("ha-install backup fetch INVENTORY %s", copies[0].URL())
	return fmt.Sprintf("the backup from before the change is on %s; to fetch it: %s", onmasters.HostsOf(copies), fetch)
}

// deliver fetches the backups that are due. finished says that no rerun will look for them.
func (o Options) deliver(ctx context.Context, s *session.Session, masters onmasters.Masters, finished bool) error {
	store := onmasters.KeptStore(s.Cluster)
	if !o.LeaveOnMasters {
		for _, copies := range dueBackups(masters) {
			if o.nameIsTaken(copies[0]) { // no later run could do better
				phase.Tell(ctx, fmt.Sprintf("warning: another backup is named %s already; %s, with another --directory", copies[0].Name(), whereItStays(copies)))
				continue
			}
			err := o.fetch(ctx, s, copies)
			if errors.As(err, new(*backup.DamagedError)) { // no later run could do better
				o.tidy(ctx, masters, store, phase.Teller(ctx))
				return err
			}
			if err != nil {
				return fmt.Errorf("%w\n%s", err, whereItStays(copies))
			}
		}
	}
	if finished {
		o.tidy(ctx, masters, store, phase.Teller(ctx))
	}
	return ctx.Err()
}

// nameIsTaken reports whether this machine has another backup of the same second, such as one computed from the log.
func (o Options) nameIsTaken(b onmasters.Backup) bool {
	e, there := backup.In(o.Directory, b.Manifest.Cluster).Named(b.Name())
	return there && e.Err == nil && e.Manifest.Digest != b.Manifest.Digest
}

// fetch moves a kept backup to this machine. Its mark stays, so that a rerun takes no second one.
func (o Options) fetch(ctx context.Context, s *session.Session, copies []onmasters.Backup) error {
	first := copies[0]
	if !first.IsIn(o.Directory) {
		if _, err := onmasters.Fetch(ctx, s, copies, o.Directory, backup.Expected{Cluster: s.Cluster.Metadata.Name}); err != nil {
			return err
		}
	}
	result := Result{Path: first.PathIn(o.Directory), Manifest: first.Manifest}
	phase.TellData(ctx, result.String(), phase.Data{"backup": result})
	o.sendAfterwards(ctx, s, result.Path, phase.Teller(ctx))
	for _, b := range copies {
		if err := ferry.Remove(ctx, s.On(b.Host), b.Dir); err != nil && ctx.Err() == nil {
			phase.Tell(ctx, fmt.Sprintf("warning: %s keeps its copy in %s: %v", b.Host, b.Dir, err))
		}
	}
	return ctx.Err()
}

// tidy removes the marks and drafts of runs that are over.
func (o Options) tidy(ctx context.Context, masters onmasters.Masters, store string, tell func(string)) {
	for _, m := range masters {
		paths := m.Litter(store)
		for _, name := range slices.Sorted(maps.Keys(m.Marks)) {
			if copies := masters.Named(name); len(copies) > 0 && !o.LeaveOnMasters && copies[0].IsIn(o.Directory) {
				paths = append(paths, path.Join(store, name)) // if fetch could not
			}
			paths = append(paths, onmasters.MarkFile(store, name))
		}
		if err := ferry.Remove(ctx, m.Host, paths...); err != nil && ctx.Err() == nil {
			tell(fmt.Sprintf("warning: %s keeps files of this run in %s until the next backup before a change: %v", m.Host.Name(), store, err))
		}
	}
}
