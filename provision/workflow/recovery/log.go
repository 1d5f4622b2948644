package recovery

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// How long a silent destination may prolong the outage. A slow one gets more time if there is no other way back.
const (
	answerWithin     = 5 * time.Second
	lastAnswerWithin = 20 * time.Second
)

// archive is what a run knows of the destinations and of the log of changes. It lists each location at most once.
type archive struct {
	log         *snapshot.Log
	withMasters bool
	taken       []changelog.History // their offers are among this machine's backups now, or have failed
	warnings    []string
}

// considerArchive adds what the destinations and the log offer, if the choice of the way can depend on that. A location
// that cannot be used is only a warning, because the other ways must remain.
func (rc *recovery) considerArchive(ctx context.Context, chosen Way) (err error) {
	spec, a := rc.Cluster.Spec.Backup, &rc.archive
	destinations := snapshot.Destinations(rc.Session, spec.Copies)
	if !spec.Log && len(destinations) == 0 || !rc.facts.wouldTake(chosen, math.MaxInt64) {
		return nil
	}
	if a.log == nil {
		o := snapshot.LogOptions{Directory: rc.Backup.Directory, Expected: rc.backups.want, Lineage: rc.backups.lineage, Tell: a.note}
		o.AnswerWithin = answerWithin
		if len(rc.backups.candidates)+len(rc.facts.survivors()) == 0 {
			o.AnswerWithin = lastAnswerWithin
		}
		if a.log, err = snapshot.NewLog(rc.Cluster.Metadata.Name, o); err != nil {
			return err
		}
		rc.Defer(a.log.Close)
		a.log.Add(ctx, append([]snapshot.Location{snapshot.InDirectory(o.Directory, o.Directory)}, destinations...))
	}
	// The masters' logs take many round trips to list, and a survivor usually has all that they have.
	survivor := rc.facts.mostAdvanced()
	isAhead := func(c candidate) bool {
		return c.manifest.ClusterID == survivor.cluster && c.manifest.Snapshot.Revision > survivor.revision
	}
	overtaken := a.log.Passes(survivor.cluster, survivor.revision) || slices.ContainsFunc(rc.backups.candidates, isAhead)
	needed := overtaken || rc.facts.wouldTake(chosen, rc.backups.lineage.Recorded)
	if spec.Log && needed && !a.withMasters {
		a.withMasters = true
		a.log.Add(ctx, snapshot.MasterLocations(rc.Session, nil))
	}
	for _, offer := range a.log.Offers() {
		if !slices.Contains(a.taken, offer.History()) {
			rc.backups.add(candidateOf(offer))
		}
	}
	return ctx.Err()
}

func (a *archive) note(text string) {
	if warning, is := strings.CutPrefix(text, "warning: "); is {
		a.warnings = append(a.warnings, warning)
	}
}

// candidateOf returns a candidate with the promised revision.
func candidateOf(offer snapshot.Offer) candidate {
	c := candidate{path: offer.Base.Name() + " at " + offer.Location, manifest: offer.Base.Manifest, offer: &offer}
	if offer.Revision > c.manifest.Snapshot.Revision {
		c.path += ", with the log of changes"
		c.manifest.Snapshot.Revision = offer.Revision
	}
	return c
}

// takeOffer replaces the best candidate with the backup that its offer really gives, on this machine.
func (rc *recovery) takeOffer(ctx context.Context) error {
	a, b := &rc.archive, &rc.backups
	best := b.candidates[0]
	a.taken, b.candidates = append(a.taken, best.offer.History()), b.candidates[1:]
	e, err := a.log.Take(ctx, *best.offer, rc.Backup.Directory)
	if err == nil {
		b.add(candidate{path: e.Path, manifest: e.Manifest})
		return nil
	}
	why := err.Error()
	if refusal, is := errors.AsType[*failure.ConflictError](err); is { // its advice is for restore
		why = refusal.What
	}
	a.warnings = append(a.warnings, fmt.Sprintf("left out the backup %s: %s", best.path, why))
	return ctx.Err()
}
