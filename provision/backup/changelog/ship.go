package changelog

import (
	"cmp"
	"context"
	"math"
	"path"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/templates/timing"
)

// Destination is a location of copies, to which the masters send the log.
type Destination struct {
	Name string
	// Open may be called concurrently. The connection ends with its context.
	Open func(context.Context) (Remote, error)
}

// Remote is an open destination.
type Remote interface {
	Location
	bulkLister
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

// shipper keeps one destination's log whole. It sends, heals and prunes in three loops with a connection each, because
// a listing or a day's deletions may take minutes, and new changes must not wait for them.
type shipper struct {
	*Recorder
	to    Destination
	index int // in State.Copies

	lock sync.Mutex
	of   recording
	// done divides the own files. The sender has dealt with those that end at or before it, and the healer looks after them.
	done             int64
	sendErr, healErr error
}

func (s *shipper) run(ctx context.Context) {
	_ = timing.Sleep(ctx, s.Interval) // by then the rank is known
	var loops sync.WaitGroup
	loops.Go(func() {
		sending := &sender{courier: courier{shipper: s}}
		defer sending.close()
		s.repeat(ctx, sending.pass, func(err error) { s.failed(&s.sendErr, err) })
	})
	loops.Go(func() {
		healing := &healer{courier{shipper: s}}
		_ = timing.Sleep(ctx, s.healPeriod())
		s.repeat(ctx, healing.pass, func(err error) { s.failed(&s.healErr, err) })
	})
	_, rank := s.current()
	_ = timing.Sleep(ctx, time.Duration(rank)*s.Interval)
	s.repeat(ctx, s.pruneRemote, func(err error) { s.report(func(st *State) *string { return &st.Copies[s.index].PruneErr }, err) })
	loops.Wait()
}

// repeat runs passes, each of which returns the time until the next. After a failure that names no time, it waits
// longer each time.
func (s *shipper) repeat(ctx context.Context, pass func(context.Context, recording) (time.Duration, error), report func(error)) {
	first := wait.Backoff{Duration: s.Interval / 5, Factor: 2, Steps: math.MaxInt, Cap: shipIntervals * s.Interval}
	retry := first
	for ctx.Err() == nil {
		now, _ := s.current()
		if now.trial || now.history == "" {
			_ = timing.Sleep(ctx, s.Interval)
			continue
		}
		pause, err := pass(ctx, now)
		if ctx.Err() != nil {
			return
		}
		report(err)
		if err == nil {
			retry = first
		} else if pause == 0 {
			pause = retry.Step()
		}
		_ = timing.Sleep(ctx, pause)
	}
}

// failed sets or clears the error of one loop. The state shows it for as long as either loop has one.
func (s *shipper) failed(of *error, err error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	*of = err
	s.report(func(st *State) *string { return &st.Copies[s.index].Err }, cmp.Or(s.sendErr, s.healErr))
}

func (s *shipper) progress(now recording) int64 {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.of != now {
		return 0
	}
	return s.done
}

func (s *shipper) advance(now recording, done int64) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.of, s.done = now, done
}

// whole returns the own files that end after a revision, without those that are cut.
func (s *shipper) whole(ctx context.Context, h History, after int64) ([]File, error) {
	own, err := listAfter(ctx, s.Directory, s.Cluster, h, after)
	return slices.DeleteFunc(own, isCut), err
}

// pruneRemote prunes only this etcd cluster's log, also that under its former CAs. Another cluster may still run.
func (s *shipper) pruneRemote(ctx context.Context, now recording) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, pruneIntervals*defaultInterval)
	defer cancel()
	at, err := s.to.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer at.Close()
	finder := &draftFinder{Remote: at}
	files, err := listHistories(ctx, finder, s.Cluster, func(h History) bool { return h.ClusterID() == now.history.ClusterID() })
	if err != nil {
		return 0, err
	}
	if err := finder.removeDrafts(ctx); err != nil {
		return 0, err
	}
	backups, err := at.Backups(ctx, s.Cluster)
	if err != nil {
		return 0, err
	}
	_, rank := s.current()
	return time.Duration(pruneIntervals+rank*pruneIntervals/10) * s.Interval, Prune(ctx, at, files, backups)
}

// sender sends the new files.
type sender struct {
	courier
	remote Remote // nil while it is not open
}

func (s *sender) close() {
	if s.remote != nil {
		s.remote.Close()
		s.remote = nil
	}
}

// pass sends what is due, and returns the time until it should look again.
func (s *sender) pass(ctx context.Context, now recording) (time.Duration, error) {
	own, err := s.whole(ctx, now.history, s.progress(now))
	if err != nil {
		return 0, err
	}
	if wait := s.untilDue(own); wait > 0 {
		return wait, nil
	}
	if s.remote == nil {
		if s.remote, err = s.to.Open(ctx); err != nil {
			return 0, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout) // not for Open, whose connection ends with its context
	defer cancel()
	wait, err := s.sendDue(ctx, now, own)
	if err != nil {
		s.close()
		return 0, err
	}
	return cmp.Or(wait, s.Interval), nil
}

func (s *sender) sendDue(ctx context.Context, now recording, own []File) (time.Duration, error) {
	there, err := s.listAround(ctx, own)
	if err != nil {
		return 0, err
	}
	lacking := lacks(there, own, nil)
	if len(lacking) > 0 && (s.progress(now) == 0 || time.Since(lacking[0].Time) > 2*shipIntervals*s.Interval) {
		bases, err := s.bases(ctx, s.remote) // an old own file must not return after it was pruned there
		if err != nil {
			return 0, err
		}
		lacking = lacks(there, lacking, bases)
	}
	s.passOver(now, own, lacking, there)
	s.notice(s.progress(now))
	if wait := s.untilDue(lacking); wait > 0 {
		return wait, nil
	}
	return s.deliver(ctx, s.remote, there, [][]File{lacking}, func(f File) {
		s.advance(now, f.Last)
		s.front = f.Last
		s.reached(f)
	})
}

// listAround lists the destination where it would have the own files. That is usually one directory, and so one request.
func (s *sender) listAround(ctx context.Context, own []File) ([]File, error) {
	first, last := own[0], own[len(own)-1]
	if groupOf(first.First) != groupOf(last.Last) {
		return listAfter(ctx, s.remote, s.Cluster, first.History, first.First-1)
	}
	there, err := listGroup(ctx, s.remote, path.Dir(last.Path), first.History, first.First-1)
	slices.SortFunc(there, byRevision)
	return there, err
}

// passOver notes how far the destination needs none of the own files.
func (s *sender) passOver(now recording, own, lacking, there []File) {
	if len(lacking) > 0 {
		own = own[:slices.Index(own, lacking[0])]
	}
	if len(own) == 0 {
		return
	}
	s.advance(now, own[len(own)-1].Last)
	for _, f := range slices.Backward(own) {
		if contains(there, f) {
			s.reached(f)
			return
		}
	}
}

// untilDue returns 0 or less if the files must be sent now, and else the time until it should look again.
func (s *sender) untilDue(files []File) time.Duration {
	if len(files) == 0 {
		return s.Interval
	}
	_, rank := s.current()
	age := time.Since(files[0].Time)
	clockWentBack := age < -s.Interval
	if clockWentBack || rank == 0 && sizeOf(files) >= burstBytes { // the others then find the burst under way
		return 0
	}
	return min(shipIntervals*s.Interval+time.Duration(rank)*s.Interval*3/5-age, s.Interval)
}

func (s *sender) reached(f File) {
	s.update(func(st *State) {
		if st.History == f.History {
			st.Copies[s.index].Newest = Position{f.Last, f.Time}
		}
	})
}
