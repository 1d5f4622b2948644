package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// candidate is a backup of this cluster that has not been verified yet.
type candidate struct {
	path     string // a directory on this machine, or a URL
	manifest backup.Manifest
	onMaster *onmasters.Backup
	offer    *snapshot.Offer // it must be fetched or computed first, and manifest has the promised revision
	pushed   bool            // it is the snapshot that an interrupted run has given a master
}

// backups is what a recovery knows of the backups on this machine and on the masters.
type backups struct {
	want        backup.Expected
	lineage     snapshot.Lineage
	candidates  []candidate      // the best first
	otherKind   []candidate      // a trial's for production, or production's for a trial
	verified    *etcddata.Source // of the first, or nil
	unreadable  []string         // warnings of those that were left out
	withoutPerl []string         // the masters that can verify none
}

// findBackups lists the backups on this machine and on the masters.
func (rc *recovery) findBackups(ctx context.Context) error {
	local, err := backup.In(rc.Backup.Directory, rc.Cluster.Metadata.Name).List()
	if err != nil {
		return err
	}
	found := backups{want: rc.Expected}
	found.want.Cluster = rc.Cluster.Metadata.Name
	var reads sync.WaitGroup
	reads.Go(func() { found.want.CASHA256 = snapshot.CAFingerprint(ctx, rc.Session) })
	reads.Go(func() { found.want.FormerCAs = snapshot.FormerCAs(ctx, rc.Session) })
	reads.Go(func() { found.lineage = snapshot.ReadLineage(ctx, rc.Session, rc.fullInventory, rc.seen, rc.verdict) })
	masters, err := onmasters.Survey(ctx, rc.Session, onmasters.Stores(rc.Cluster)...)
	reads.Wait()
	if err != nil {
		found.unreadable = append(found.unreadable, "not all masters have listed their backups: "+err.Error())
	}
	for _, m := range masters {
		if !slices.Contains(m.Tools, "perl") {
			found.withoutPerl = append(found.withoutPerl, m.Host.Name())
		}
	}
	for _, b := range masters.Backups() {
		found.add(candidate{path: b.URL(), manifest: b.Manifest, onMaster: &b})
	}
	for _, e := range local {
		if e.Err == nil {
			found.add(candidate{path: e.Path, manifest: e.Manifest})
		}
	}
	if rc.hasPushedSnapshot() { // its backup may have died with the only master that had it
		found.add(candidate{path: rc.note.From, manifest: rc.note.Manifest, pushed: true})
	}
	rc.backups = found
	return ctx.Err()
}

// standing counts the snapshot of an interrupted run as the cluster's own, because the operator has chosen it.
func (b *backups) standing(c candidate) snapshot.Standing {
	if c.pushed {
		return snapshot.Own
	}
	return b.lineage.Standing(c.manifest)
}

// add orders the backups by whose they are, and then by revision. Each restore raises revisions above all earlier
// ones, also on spare hosts. A newer backup may hold less, if its member was lagging. Of equal ones, that on a master
// wins: it is added first, and need not travel.
func (b *backups) add(c candidate) {
	switch {
	case !c.manifest.IsOf(b.want):
		return
	case b.standing(c) == snapshot.OtherKind:
		b.otherKind = append(b.otherKind, c)
		return
	}
	moment := func(c candidate) time.Time {
		if c.offer != nil { // the same revision is at hand without a download
			return time.Time{}
		}
		return c.manifest.Time
	}
	b.candidates = append(b.candidates, c)
	slices.SortStableFunc(b.candidates, func(x, y candidate) int {
		byRevision := cmp.Compare(y.manifest.Snapshot.Revision, x.manifest.Snapshot.Revision)
		return cmp.Or(cmp.Compare(b.standing(x), b.standing(y)), byRevision, moment(y).Compare(moment(x)))
	})
}

// choice says why the best backup is taken, and names the best of each other history. It is empty if there was no choice.
func (b *backups) choice() string {
	best := b.candidates[0]
	others := b.otherHistories(best.manifest.ClusterID)
	isLower := func(c candidate) bool { return c.manifest.Snapshot.Revision < best.manifest.Snapshot.Revision }
	if len(others) == 0 && !slices.ContainsFunc(b.candidates, isLower) && b.standing(best) == snapshot.Own {
		return ""
	}
	why := "it is " + b.lineage.Describe(best.manifest) + ", and has the highest revision of all such backups"
	switch {
	case best.pushed:
		why = "the interrupted run has given it to the masters, and no backup of theirs has a higher revision"
	case b.standing(best) != snapshot.Own:
		why += "; the history that they ran last has no intact backup"
	}
	text := "choice   " + why + "\n"
	for _, other := range others {
		text += "not      " + other + "\n"
	}
	return text
}

// otherHistories describes the backup with the highest revision of each history but one.
func (b *backups) otherHistories(taken quorum.MemberID) (lines []string) {
	all, named := slices.Concat(b.candidates, b.otherKind), []quorum.MemberID{taken}
	slices.SortStableFunc(all, func(x, y candidate) int {
		return cmp.Compare(y.manifest.Snapshot.Revision, x.manifest.Snapshot.Revision)
	})
	for _, c := range all {
		if m := c.manifest; !slices.Contains(named, m.ClusterID) {
			named = append(named, m.ClusterID)
			when := m.Time.UTC().Format(time.DateTime + "Z")
			lines = append(lines, fmt.Sprintf("%s: revision %d, of %s; it is %s", c.path, m.Snapshot.Revision, when, b.lineage.Describe(m)))
		}
	}
	return lines
}

func (rc *recovery) backupWarnings() []string {
	return slices.Concat(rc.backups.unreadable, rc.archive.warnings)
}

// explainNoBackup adds what was left out to a refusal, which comes without a summary.
func (rc *recovery) explainNoBackup(err error, chosen Way) error {
	refusal, is := errors.AsType[*failure.ConflictError](err)
	if !is || rc.facts.backup != "" || !rc.facts.wouldTake(chosen, 0) {
		return err
	}
	for _, other := range rc.backups.otherHistories(0) {
		refusal.Why += "\n     left out " + other
	}
	for _, warning := range rc.backupWarnings() {
		refusal.Why += "\n     " + warning
	}
	return err
}

// hasPushedSnapshot reports whether a master has the snapshot of the interrupted run, with the checksum of its note.
func (rc *recovery) hasPushedSnapshot() bool {
	for _, m := range rc.seen {
		if m.Pushed && rc.note != nil && !rc.note.Done && m.Note.SHA256 == rc.note.SHA256 {
			return true
		}
	}
	return false
}

// chooseWay verifies a backup only if the choice rests on it. Reading a large one would prolong the outage.
func (rc *recovery) chooseWay(ctx context.Context, chosen Way) (err error) {
	for {
		rc.best, rc.facts.backup = backup.Manifest{}, ""
		if all := rc.backups.candidates; len(all) > 0 {
			rc.best, rc.facts.backup = all[0].manifest, all[0].path
		}
		rc.facts.backupRevision, rc.facts.backupCluster = rc.best.Snapshot.Revision, rc.best.ClusterID
		rc.way, rc.why, err = rc.facts.choose(chosen)
		if rc.way != WayBackup || rc.backups.verified != nil {
			return rc.explainNoBackup(err, chosen)
		}
		if err := rc.verifyBest(ctx); err != nil {
			return err
		}
	}
}

// verifyBest verifies the best candidate, or drops it.
func (rc *recovery) verifyBest(ctx context.Context) error {
	b := &rc.backups
	best := b.candidates[0]
	if best.offer != nil {
		return rc.takeOffer(ctx)
	}
	source, err := rc.verify(ctx, best)
	var trialMarks map[string][]byte
	if err == nil && !best.pushed && b.lineage.MayHideTrial(best.manifest) {
		trialMarks, err = source.Records(snapshot.IsTrialKey)
	}
	damaged, isDamaged := errors.AsType[*backup.DamagedError](err)
	switch {
	case err == nil && len(trialMarks) > 0:
		best.manifest.Snapshot.Trial = true
		b.otherKind = append(b.otherKind, best)
	case err == nil:
		b.verified = &source
		return nil
	case errors.As(err, new(*host.RunError)): // such as a master without perl
		fetch := advice.New("ha-install backup fetch INVENTORY %s", best.path)
		b.unreadable = append(b.unreadable, fmt.Sprintf("%s cannot be verified there (%v); to use it, first run: %s", best.path, err, fetch))
	case isDamaged:
		b.unreadable = append(b.unreadable, fmt.Sprintf("left out the damaged backup %s: %s", damaged.Report.Path, damaged.Report.Damage[0].What))
	default:
		return err
	}
	b.candidates = b.candidates[1:]
	return nil
}

func (rc *recovery) verify(ctx context.Context, c candidate) (etcddata.Source, error) {
	if c.pushed {
		return etcddata.SourceOfNote(*rc.note), nil
	}
	if c.onMaster == nil {
		return etcddata.VerifiedSource(ctx, c.path, rc.backups.want, rc.Cluster.Metadata.Name)
	}
	v, err := onmasters.Verify(ctx, rc.Session, *c.onMaster, rc.backups.want)
	if err != nil {
		return etcddata.Source{}, err
	}
	return etcddata.SourceOnMaster(v, c.path), nil
}

// onAMaster reports whether a master has a backup with that manifest's snapshot.
func (b backups) onAMaster(m backup.Manifest) bool {
	return slices.ContainsFunc(b.candidates, func(c candidate) bool {
		return (c.onMaster != nil || c.pushed) && c.manifest.Snapshot.SHA256 == m.Snapshot.SHA256
	})
}
