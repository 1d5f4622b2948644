package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/templates"
)

// ProofOptions say what a place must be able to restore.
type ProofOptions struct {
	// Its Directory must be empty, so that no backup of this machine stands in for the place's.
	// Without Expected.Openers, the keys are not judged.
	LogOptions
	// Scratch, if set, returns that directory once the size of the backup is known.
	Scratch func(bytes int64) (string, error)
	// Log says that the place gets the log of changes.
	Log bool
	// Schedule says when the place's newest backup is overdue. With the zero value, it never is.
	Schedule templates.BackupConfig
	// Live is nil if the cluster was not seen running.
	Live *Live
	// Patience is how long after Live.At the log may take to bring Live.Revision to the place.
	Patience time.Duration
}

// PlaceProof is what one place gives by itself.
type PlaceProof struct {
	// Backup is what a restore from the place gives. Its Path is empty if that is nothing.
	Backup backup.Entry
	// Reports are those of the backups that were read, intact or not.
	Reports []backup.Report
	// Compared says what the replay of the log has matched. Uncompared means that there was a replay, and nothing to match.
	Compared   string
	Uncompared bool
}

// The errors of ProvePlace that are no damage.
var (
	ErrPlaceUnread = errors.New("it could not be read")
	ErrPlaceLocked = errors.New("no identity opens its backup")
	ErrPlaceEmpty  = errors.New("it has no backup of this cluster")
)

const (
	// staleLog is the age from which a log counts as stopped if the cluster cannot be asked. Kubernetes writes every few
	// seconds, so most of it allows for this machine's clock.
	staleLog = 15 * time.Minute
	// looksPerPatience is how often a place is listed while its log catches up.
	looksPerPatience = 18
)

// placeProver is one run of ProvePlace.
type placeProver struct {
	*Log
	o ProofOptions
}

// ProvePlace restores the newest state from one place alone, as far as that goes without an API server. A place is one
// location, or those of all masters. The error says why the place would not bring the cluster back. If it would bring back
// only an older state, the result has that backup too.
func ProvePlace(ctx context.Context, cluster string, at []Location, o ProofOptions) (PlaceProof, error) {
	if o.Live != nil {
		o.Lineage.ClusterID = o.Live.ClusterID
	}
	l, err := NewLog(cluster, o.LogOptions)
	if err != nil {
		return PlaceProof{}, err
	}
	defer l.Close()
	l.backupsOnly = !o.Log
	l.Add(ctx, at)
	if err := errors.Join(l.keepOnly(o.From), ctx.Err()); err != nil {
		return PlaceProof{}, err
	}
	proof, err := placeProver{l, o}.prove(ctx)
	for _, b := range l.bases {
		if b.report.Path != "" {
			proof.Reports = append(proof.Reports, b.report)
		}
	}
	if refusal, is := errors.AsType[*failure.ConflictError](err); is { // its advice is for restore
		err = errors.New(refusal.What + ": " + refusal.Why)
	}
	return proof, err
}

func (p placeProver) prove(ctx context.Context) (proof PlaceProof, err error) {
	span, err := p.awaitLog(ctx)
	if err != nil {
		return proof, err
	}
	if p.o.Scratch != nil {
		if p.options.Directory, err = p.o.Scratch(span.Base.Manifest.Bytes()); err != nil {
			return proof, err
		}
	}
	reached, err := p.latestOf(ctx, span.History())
	if errors.As(err, new(*failure.ConflictError)) {
		return proof, p.noBackup(span.History())
	}
	if err != nil {
		return proof, err
	}
	base := reached.base.Manifest
	switch {
	case len(p.o.Expected.Openers) > 0 && base.Keys == nil:
		return proof, fmt.Errorf("its backup %s has no keys, so it cannot be restored to new hosts", backup.Name(base.Time))
	case len(p.o.Expected.Openers) > 0 && !reached.base.report.Opened:
		return proof, fmt.Errorf("%w %s", ErrPlaceLocked, backup.Name(base.Time))
	case reached.chain.Beyond != nil:
		return proof, errors.New("its log is cut: " + reached.gap())
	}
	if proof.Compared, err = p.compare(ctx, reached); err != nil {
		return proof, err
	}
	proof.Uncompared = proof.Compared == "" && reached.revision > reached.chain.After
	if proof.Backup, err = p.derive(ctx, reached, "", p.options.Directory); err != nil {
		return proof, err
	}
	return proof, errors.Join(p.lostToDamage(proof.Backup.Manifest), p.stale(base, proof.Backup.Manifest))
}

// awaitLog returns what the judge promises. It first gives the recorders their time to bring the cluster's revision, so
// it needs no clock of theirs to tell that they have stopped.
func (p placeProver) awaitLog(ctx context.Context) (restorable.Span, error) {
	for last := false; ; {
		span, err := p.promise()
		if err != nil || !p.o.Log || p.o.Live == nil || span.Revision >= p.o.Live.Revision {
			return span, err
		}
		_, isCut := restorable.Holdings{Files: p.archive.Files()}.FirstBeyond(span)
		if last || isCut || p.o.Patience == 0 {
			return span, nil
		}
		p.options.Tell(fmt.Sprintf("waiting up to %s for revision %d to arrive in the log", p.o.Patience, p.o.Live.Revision))
		last = time.Since(p.o.Live.At) >= p.o.Patience
		if !last && !phase.Pause(ctx, p.o.Patience/looksPerPatience) {
			return span, ctx.Err()
		}
		p.listAgain(ctx)
	}
}

// promise returns the newest span of the cluster's own history.
func (p placeProver) promise() (restorable.Span, error) {
	if len(p.bases) == 0 {
		return restorable.Span{}, p.noBackup("")
	}
	if len(p.eligible()) == 0 {
		return restorable.Span{}, errors.New("it has only backups of a trial restore")
	}
	h, err := p.currentHistory()
	if err != nil {
		return restorable.Span{}, err
	}
	if ours := p.o.Lineage.ClusterID; ours != 0 && h.name.ClusterID() != ours.String() && (p.o.Live != nil || p.standing(h) != Own) {
		return restorable.Span{}, fmt.Errorf("it has no backup of etcd cluster %s, which the masters run; %s", ours, p.describeAll(p.histories()))
	}
	span, base := p.newestSpan(h.name)
	if base == nil {
		return span, p.noBackup(h.name)
	}
	return span, nil
}

// noBackup says why no backup of a history is left.
func (p placeProver) noBackup(h changelog.History) error {
	var why []error
	for _, b := range p.bases {
		if changelog.HistoryOf(b.Manifest) == h {
			why = append(why, b.fault())
		}
	}
	for _, e := range p.invalid {
		why = append(why, fmt.Errorf("%s: its manifest: %w", e.Path, e.Err))
	}
	switch {
	case len(why) > 0 && errors.Is(why[0], ErrPlaceLocked):
		return why[0]
	case len(why) > 0:
		return fmt.Errorf("it has no intact backup: %w", why[0])
	case p.listed == 0 && len(p.unread) > 0:
		return fmt.Errorf("%w: %w", ErrPlaceUnread, errors.Join(p.unread...))
	case h != "":
		return fmt.Errorf("it has no backup that the log of etcd cluster %s continues; %s", h.ClusterID(), p.describeAll(p.histories()))
	}
	return ErrPlaceEmpty
}

// fault returns why a base was left out. One that only failed to arrive may be intact.
func (b *logBase) fault() error {
	isDamage := b.Incomplete != nil || errors.As(b.bad, new(*backup.DamagedError)) || copies.IsDamage(b.bad) || errors.Is(b.bad, fs.ErrNotExist)
	switch {
	case isDamage || errors.Is(b.bad, errHiddenTrial):
		return b.bad
	case errors.Is(b.bad, copies.ErrNoIdentity):
		return fmt.Errorf("%w %s", ErrPlaceLocked, b.Name())
	}
	return fmt.Errorf("%w: %w", ErrPlaceUnread, b.bad)
}

// compare returns "" if nothing is there to compare the replay with.
func (p placeProver) compare(ctx context.Context, reached point) (string, error) {
	if p.o.Log && p.o.Live != nil && p.o.Live.covers(reached) {
		return p.compareWithLive(ctx, reached.base, p.o.Live)
	}
	if reached.revision == reached.chain.After {
		return "", nil
	}
	proven, err := p.Prove(ctx)
	if errors.Is(err, ErrNoPair) {
		return "", nil
	}
	return proven, err
}

// lostToDamage fails if a damaged backup held more than the place gives without it.
func (p placeProver) lostToDamage(got backup.Manifest) error {
	for _, b := range p.bases {
		if b.bad != nil && b.Manifest.SameHistory(got) && b.Manifest.Snapshot.Revision > got.Snapshot.Revision {
			return fmt.Errorf("it gives only revision %d without its newer backup: %w", got.Snapshot.Revision, b.fault())
		}
	}
	isNewer := func(e backup.Entry) bool {
		name := path.Base(e.Path)
		return backup.IsName(name) && name > backup.Name(got.Moment())
	}
	if i := slices.IndexFunc(p.invalid, isNewer); i >= 0 {
		e := p.invalid[i]
		return fmt.Errorf("it gives only revision %d without its newer backup %s: its manifest: %w", got.Snapshot.Revision, e.Path, e.Err)
	}
	return nil
}

// stale fails if the masters have stopped supplying the place.
func (p placeProver) stale(base, got backup.Manifest) error {
	why := "; ha-install status INVENTORY says why"
	if p.o.Live == nil {
		why = "; that is expected only if the cluster has been down since"
	}
	revision := got.Snapshot.Revision
	switch {
	case p.o.Log && p.o.Live != nil && revision < p.o.Live.Revision:
		return fmt.Errorf("its log has stopped at revision %d, and the cluster has reached %d%s", revision, p.o.Live.Revision, why)
	case p.o.Log && p.o.Live == nil && time.Since(got.Moment()) > staleLog:
		return fmt.Errorf("its log has stopped at revision %d, at %s%s", revision, stamp(got.Moment()), why)
	case p.o.Schedule.Every > 0 && p.o.Schedule.Overdue(base.Time, time.Now()):
		return fmt.Errorf("its newest backup is %s, although one is due %s%s", backup.Name(base.Time), p.o.Schedule.When(), why)
	}
	return nil
}
