package weight

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/test/lab"
)

const (
	churnedKeys = 10_000
	// churnedBytes is about the size of a Lease, which is what most changes of a cluster write.
	churnedBytes = 500
	// churnersAtOnce is large, because etcd saves the writes that wait with one sync.
	churnersAtOnce = 256
)

// Churn changes some keys outside /registry that often, each time in a revision of its own. It returns the last revision.
func Churn(ctx context.Context, l *lab.Lab, masters []string, changes int) (revision int64, _ error) {
	leader, err := dialLeader(ctx, l, masters)
	if err != nil {
		return 0, fmt.Errorf("weight: %w", err)
	}
	defer func() { _ = leader.Close() }()
	writers, writing := errgroup.WithContext(ctx)
	writers.SetLimit(churnersAtOnce)
	for n := range changes {
		writers.Go(func() error {
			return commit(writing, leader, clientv3.OpPut(fmt.Sprint("/churn/", n%churnedKeys), string(content(churnedBytes))))
		})
	}
	if err := writers.Wait(); err != nil {
		return 0, fmt.Errorf("weight: change values: %w", err)
	}
	now, err := leader.Get(ctx, "/churn/0")
	if err != nil {
		return 0, fmt.Errorf("weight: read the revision: %w", err)
	}
	return now.Header.Revision, nil
}

// SlowestWrite changes a key outside /registry at a steady rate while work runs, and returns the longest time that a write took.
func SlowestWrite(ctx context.Context, l *lab.Lab, masters []string, perSecond int, work func() error) (slowest time.Duration, _ error) {
	leader, err := dialLeader(ctx, l, masters)
	if err != nil {
		return 0, fmt.Errorf("weight: %w", err)
	}
	defer func() { _ = leader.Close() }()
	var all errgroup.Group
	var timing sync.Mutex
	worked := make(chan struct{})
	all.Go(func() error {
		defer close(worked)
		return work()
	})
	for tick := time.Tick(time.Second / time.Duration(perSecond)); ; {
		select {
		case <-worked:
			err := all.Wait()
			return slowest, err
		case <-tick:
		}
		all.Go(func() error {
			began := time.Now()
			err := commit(ctx, leader, clientv3.OpPut("/churn/0", string(content(churnedBytes))))
			timing.Lock()
			defer timing.Unlock()
			slowest = max(slowest, time.Since(began))
			return err
		})
	}
}

// Compact drops the history before a revision, as the API server does within ten minutes.
func Compact(ctx context.Context, l *lab.Lab, masters []string, revision int64) error {
	leader, err := dialLeader(ctx, l, masters)
	if err != nil {
		return fmt.Errorf("weight: %w", err)
	}
	defer func() { _ = leader.Close() }()
	_, err = leader.Compact(ctx, revision, clientv3.WithCompactPhysical())
	return err
}
