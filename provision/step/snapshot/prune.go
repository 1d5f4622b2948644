package snapshot

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/run/session"
)

// PrunedCopy is the pruning result for one copy.
type PrunedCopy struct {
	Place string
	backup.PruneDecision
	Err error // from the removal, or from the location itself (the decision is then empty)
}

// PruneCopies applies a retention rule to the owner's current history at each location separately and,
// unless dry, deletes the surplus oldest first. The newest copy counts towards the rule only after a
// full read. Older copies count if they are complete: their manifests were written after a read-back.
func PruneCopies(ctx context.Context, s *session.Session, owner backup.Owner, o CopyOptions, r backup.Rule, now time.Time, dry bool) []PrunedCopy {
	how := PruneOptions{Rule: r, Now: now, dry: dry, owner: &owner}
	all := parallel.Map(copyLocations(s, o), func(place CopyLocation) (pruned []PrunedCopy) {
		err := place.Use(ctx, func(p *copies.Place) (err error) {
			pruned, err = PruneAt(ctx, p, s.Cluster.Metadata.Name, how)
			return err
		})
		if err != nil {
			pruned = append(pruned, PrunedCopy{Place: place.Name, Err: err})
		}
		return pruned
	})
	return slices.Concat(all...)
}

// PruneOptions holds the options for pruning one location.
type PruneOptions struct {
	Rule     backup.Rule
	Now      time.Time
	dry      bool
	owner    *backup.Owner              // nil: all histories count
	Only     func(backup.Manifest) bool // selects the copies to consider; nil selects all
	Verified string                     // name of a copy that was just verified
}

// PruneAt prunes one open location, as PruneCopies describes.
func PruneAt(ctx context.Context, p *copies.Place, cluster string, how PruneOptions) ([]PrunedCopy, error) {
	found, err := p.List(ctx, cluster)
	if err != nil {
		return nil, err
	}
	var entries []backup.Entry
	at := map[string]copies.Copy{}
	for _, c := range found {
		if how.Only == nil || c.Err == nil && how.Only(c.Manifest) {
			entries, at[c.Dir] = append(entries, c.Entry()), c
		}
	}
	proven := false
	var ours func(backup.Manifest) bool
	if how.owner != nil {
		ours = how.owner.Current(entries)
	}
	decisions := backup.DecideAmong(entries, ours, cluster, how.Rule, how.Now, func(e backup.Entry) bool {
		if e.Incomplete != nil {
			return false
		}
		if proven || path.Base(e.Path) == how.Verified {
			proven = true
			return true
		}
		checking := at[e.Path].Check(ctx)
		proven = checking == nil
		// A connection error says nothing about the copy, so prune nothing.
		if checking != nil && !copies.IsDamage(checking) && err == nil {
			err = checking
		}
		return proven
	})
	if err != nil {
		return nil, err
	}
	out := make([]PrunedCopy, len(decisions))
	var newestRemoved string
	for i := len(decisions) - 1; i >= 0; i-- {
		out[i] = PrunedCopy{Place: p.String(), PruneDecision: decisions[i]}
		if decisions[i].Remove && !how.dry {
			out[i].Err = at[decisions[i].Path].Remove(ctx)
			newestRemoved = path.Base(decisions[i].Path)
		}
	}
	if newestRemoved == "" {
		return out, nil
	}
	return out, p.RemoveLeftovers(ctx, cluster, newestRemoved)
}
