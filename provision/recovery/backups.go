package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/onmasters"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// candidate is a backup of this cluster that has not been verified yet.
type candidate struct {
	path     string // a directory on this machine, or a URL
	manifest backup.Manifest
	onMaster *onmasters.Backup
	pushed   bool // it is the snapshot that an interrupted run has given a master
}

// backups is what a recovery knows of the backups on this machine and on the masters.
type backups struct {
	want        backup.Expected
	candidates  []candidate      // the best first
	verified    *etcddata.Source // of the first, or nil
	unreadable  []string         // warnings of those that a master could not verify
	withoutPerl []string         // the masters that can verify none
}

// findBackups orders the backups by revision. Each restore raises revisions above all earlier ones. A newer
// backup may hold less, if its member was lagging. Of equal ones, that on a master wins: it need not travel.
func (rc *recovery) findBackups(ctx context.Context) error {
	local, err := backup.In(rc.Backup.Directory, rc.Cluster.Metadata.Name).List()
	if err != nil {
		return err
	}
	masters, err := onmasters.Survey(ctx, rc.Session, onmasters.Stores(rc.Cluster)...)
	found := backups{want: rc.Expected}
	if err != nil {
		found.unreadable = append(found.unreadable, "not all masters have listed their backups: "+err.Error())
	}
	for _, m := range masters {
		if !slices.Contains(m.Tools, "perl") {
			found.withoutPerl = append(found.withoutPerl, m.Host.Name())
		}
	}
	for _, b := range masters.Backups() {
		found.candidates = append(found.candidates, candidate{path: b.URL(), manifest: b.Manifest, onMaster: &b})
	}
	for _, e := range local {
		if e.Err == nil {
			found.candidates = append(found.candidates, candidate{path: e.Path, manifest: e.Manifest})
		}
	}
	if rc.hasPushedSnapshot() { // its backup may have died with the only master that had it
		found.candidates = append(found.candidates, candidate{path: rc.note.From, manifest: rc.note.Manifest, pushed: true})
	}
	found.want.Cluster, found.want.CASHA256 = rc.Cluster.Metadata.Name, snapshot.CAFingerprint(ctx, rc.Session)
	found.want.FormerCAs = snapshot.FormerCAs(ctx, rc.Session)
	found.candidates = slices.DeleteFunc(found.candidates, func(c candidate) bool { return !c.manifest.IsOf(found.want) })
	slices.SortStableFunc(found.candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.manifest.Snapshot.Revision, a.manifest.Snapshot.Revision), b.manifest.Time.Compare(a.manifest.Time))
	})
	rc.backups = found
	return ctx.Err()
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
			return err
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
	source, err := rc.verify(ctx, best)
	switch {
	case err == nil:
		b.verified = &source
		return nil
	case errors.As(err, new(*host.RunError)): // such as a master without perl
		fetch := advice.New("ha-install backup fetch INVENTORY %s", best.path)
		b.unreadable = append(b.unreadable, fmt.Sprintf("%s cannot be verified there (%v); to use it, first run: %s", best.path, err, fetch))
	case !errors.As(err, new(*backup.DamagedError)):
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
