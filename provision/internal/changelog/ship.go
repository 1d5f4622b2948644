package changelog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

// Destination is a location of copies, to which the masters send the log.
type Destination struct {
	Name string
	Open func(context.Context) (Remote, error)
}

// Remote is an open destination.
type Remote interface {
	Location
	// Backups lists the cluster's full backups there.
	Backups(ctx context.Context, cluster string) ([]backup.Entry, error)
	Close()
}

const (
	// shipIntervals is the age, in intervals, at which the first master sends a segment. Each further master waits three fifths
	// of an interval longer, and usually finds it there. So the oldest change that a destination lacks is 45 to 57 seconds old.
	shipIntervals  = 8
	pruneIntervals = 720
	// passTimeout ends an attempt on a connection that hangs. The next one goes on where it stopped.
	passTimeout = 10 * time.Minute
)

// shipper sends a destination what it lacks of this master's log.
type shipper struct {
	*Recorder
	to    Destination
	index int // in State.Copies

	remote Remote // nil while it is not open
	of     recording
	done   int64 // the destination needs no own file that ends at or before this revision
	bases  []backup.Manifest
	pruned time.Time
}

func (s *shipper) run(ctx context.Context) {
	defer s.close()
	retry := s.Interval / 5
	for ctx.Err() == nil {
		wait, err := s.pass(ctx)
		if err == nil {
			retry = s.Interval / 5
		} else if ctx.Err() == nil {
			s.report(func(st *State) *string { return &st.Copies[s.index].Err }, err)
			s.close()
			wait, retry = retry, min(2*retry, shipIntervals*s.Interval)
		}
		pause(ctx, wait)
	}
}

func (s *shipper) close() {
	if s.remote != nil {
		s.remote.Close()
		s.remote = nil
	}
}

// pass sends what is due, and returns the time until more will be.
func (s *shipper) pass(ctx context.Context) (time.Duration, error) {
	now, rank := s.current()
	if now.trial {
		return s.Interval, nil
	}
	if now != s.of {
		s.of, s.done, s.bases, s.pruned = now, 0, nil, time.Time{}
	}
	own, err := listAfter(ctx, s.Directory, s.Cluster, now.history, s.done)
	if wait := s.untilDue(own, rank); err != nil || wait > 0 {
		return wait, err
	}
	if s.remote == nil {
		if s.remote, err = s.to.Open(ctx); err != nil {
			return 0, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout) // not for Open, whose connection ends with its context
	defer cancel()
	if s.done == 0 { // an old own file must not return after it was pruned there
		backups, err := s.remote.Backups(ctx, s.Cluster)
		if err != nil {
			return 0, err
		}
		s.bases, _ = basesOf(backups) // without them, it sends all; pruning reports the cause
	}
	there, err := listAfter(ctx, s.remote, s.Cluster, now.history, s.done)
	if err != nil {
		return 0, err
	}
	lacking := s.compare(own, there)
	if wait := s.untilDue(lacking, rank); wait > 0 {
		return wait, nil
	}
	if err := s.join(ctx, lacking, func(f File, data []byte) error { return s.send(ctx, f, data) }); err != nil {
		return 0, err
	}
	s.done = lacking[len(lacking)-1].Last
	s.pruneRemote(ctx)
	return s.Interval, nil
}

// untilDue returns 0 or less if the oldest of the files must be sent now.
func (s *shipper) untilDue(files []File, rank int) time.Duration {
	if len(files) == 0 {
		return s.Interval
	}
	age := time.Since(files[0].Time)
	if age < -s.Interval { // the clock was set back
		return 0
	}
	return shipIntervals*s.Interval + time.Duration(rank)*s.Interval*3/5 - age
}

// compare returns the own files that the destination lacks, and notes how far it has them.
func (s *shipper) compare(own, there []File) (lacking []File) {
	for _, f := range own {
		switch has := contains(there, f); {
		case !has && !f.obsolete(s.bases):
			lacking = append(lacking, f)
		case len(lacking) == 0:
			s.done = max(s.done, f.Last)
		}
	}
	for _, f := range slices.Backward(own) {
		if f.Last <= s.done && contains(there, f) {
			s.reached(f)
			break
		}
	}
	return lacking
}

// contains reports whether sorted files have all revisions of f. Those that were recorded much earlier are of a former
// install, whose revisions this one repeats. If a wrong clock feigns that, f is only sent twice.
func contains(files []File, f File) bool {
	next := f.First
	for _, other := range files {
		if other.First > next {
			break
		}
		if other.Cut {
			continue
		}
		if other.Last < f.Last {
			next = max(next, other.Last+1)
		} else if other.Time.After(f.Time.Add(-time.Minute)) {
			return true
		}
	}
	return false
}

var errNoSeal = errors.New("this master has no age recipient, and never sends its log unsealed; run ha-install apply INVENTORY")

// send seals a file, uploads it, and reads it back.
func (s *shipper) send(ctx context.Context, f File, data []byte) error {
	if s.Seal == nil {
		return errNoSeal
	}
	seal, err := s.Seal(ctx)
	if err != nil {
		return err
	}
	if seal.None() {
		return errNoSeal
	}
	if f, data, err = f.seal(seal, data); err != nil {
		return err
	}
	if err := s.remote.WriteFile(ctx, f.Path, data); err != nil {
		return err
	}
	back, err := s.remote.ReadFile(ctx, f.Path)
	if err != nil {
		return err
	}
	if !bytes.Equal(back, data) {
		_ = s.remote.RemoveFile(ctx, f.Path) // if it stays, readers find the damage
		return fmt.Errorf("%s: %s differs from the original when read back", s.to.Name, f.Path)
	}
	s.reached(f)
	return nil
}

func (s *shipper) reached(f File) {
	s.update(func(st *State) {
		if c := &st.Copies[s.index]; st.History == f.History {
			c.Err, c.Newest = "", Position{f.Last, f.Time}
		}
	})
}

// pruneRemote prunes only this history. Another one may belong to a cluster that still runs.
func (s *shipper) pruneRemote(ctx context.Context) {
	if time.Since(s.pruned) < pruneIntervals*s.Interval {
		return
	}
	s.pruned = time.Now()
	backups, err := s.remote.Backups(ctx, s.Cluster)
	var files []File
	if err == nil {
		files, err = listAfter(ctx, s.remote, s.Cluster, s.of.history, 0)
	}
	if err == nil {
		err = Prune(ctx, s.remote, files, backups)
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		s.report(func(st *State) *string { return &st.Copies[s.index].PruneErr }, err)
	}
}
