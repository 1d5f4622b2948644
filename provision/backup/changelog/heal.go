package changelog

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

// The time between two listings of a destination's whole log. Each costs a request for every thousand files. The first master can
// replace almost every file, so the others look only for its gaps, or when it is down.
const (
	healIntervals       = 30
	healIntervalsOthers = 48
)

// healer sends again what a destination has lost. It trusts only what a listing shows.
type healer struct{ courier }

func (s *shipper) healPeriod() time.Duration {
	if _, rank := s.current(); rank > 0 {
		return healIntervalsOthers * s.Interval
	}
	return healIntervals * s.Interval
}

func (h *healer) pass(ctx context.Context, now recording) (time.Duration, error) {
	done := h.progress(now)
	own, err := h.whole(ctx, now.history, 0)
	own = slices.DeleteFunc(own, func(f File) bool { return f.Last > done })
	if len(own) == 0 {
		return h.Interval, err
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	at, err := h.to.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer at.Close()
	return h.heal(ctx, at, own)
}

func (h *healer) heal(ctx context.Context, at Remote, own []File) (time.Duration, error) {
	there, err := listAfter(ctx, at, h.Cluster, own[0].History, own[0].First-1)
	if err != nil {
		return 0, err
	}
	lacking := lacks(there, own, nil)
	if len(lacking) == 0 && !slices.ContainsFunc(there, isCut) {
		h.notice(math.MaxInt64)
		return h.healPeriod(), nil
	}
	bases, err := h.bases(ctx, at) // after the files, so that they explain all that was pruned
	if err != nil {
		return 0, err
	}
	batches := h.urgentFirst(ctx, lacks(there, lacking, bases))
	if len(batches) == 0 {
		h.notice(math.MaxInt64)
	} else {
		h.notice(batches[0][0].First)
	}
	after := slices.Clone(there)
	wait, err := h.deliver(ctx, at, there, batches, func(f File) { after = append(after, f) })
	if err != nil {
		return 0, err
	}
	return cmp.Or(wait, h.healPeriod()), removeReplaced(ctx, at, after, bases)
}

// removeReplaced removes the cut files whose revisions are in other files.
func removeReplaced(ctx context.Context, at Location, files []File, bases []backup.Manifest) error {
	slices.SortFunc(files, byRevision)
	for _, f := range files {
		if !f.Cut || !contains(files, f.neededBy(bases)) {
			continue
		}
		if err := at.RemoveFile(ctx, f.Path); err != nil {
			return err
		}
	}
	return nil
}

// urgentFirst puts the files that continue the newest backup before the older ones, which may take long to send.
func (h *healer) urgentFirst(ctx context.Context, files []File) [][]File {
	older := 0
	if newest, found := h.newestBackup(ctx); found {
		older = max(slices.IndexFunc(files, func(f File) bool { return f.Follows(newest) }), 0)
	}
	return slices.DeleteFunc([][]File{files[older:], files[:older]}, func(batch []File) bool { return len(batch) == 0 })
}
