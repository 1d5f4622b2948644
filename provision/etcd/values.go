package etcd

import (
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// keysPerPage and keysPerComparison bound the values that etcd loads for one request.
	keysPerPage, keysPerComparison = 500, 100
	rangeTimeout                   = 30 * time.Second
)

// Keys returns the keys that start with directory, in order.
func (m *Members) Keys(ctx context.Context, directory string) (keys []string, _ error) {
	c, _, err := m.quorate(ctx, 0, nil)
	if err == nil {
		keys, err = c.keys(ctx, directory)
	}
	if err != nil {
		return nil, fmt.Errorf("etcd: list %s: %w", directory, err)
	}
	return keys, nil
}

func (c *conn) keys(ctx context.Context, directory string) (keys []string, _ error) {
	err := c.visitKeys(ctx, directory, clientv3.GetPrefixRangeEnd(directory), 0, func(key string, _ int64) { keys = append(keys, key) })
	return keys, err
}

// FirstValue returns the first key that starts with directory, or "", and its value.
func (m *Members) FirstValue(ctx context.Context, directory string) (key string, value []byte, _ error) {
	c, _, err := m.quorate(ctx, 0, nil)
	if err != nil {
		return "", nil, fmt.Errorf("etcd: read %s: %w", directory, err)
	}
	ctx, cancel := timing.WithTimeout(ctx, rangeTimeout, timing.CallTrips)
	defer cancel()
	page, err := c.Get(ctx, directory, clientv3.WithPrefix(), clientv3.WithLimit(1))
	if err != nil {
		return "", nil, fmt.Errorf("etcd: read %s: %w", directory, err)
	}
	if len(page.Kvs) == 0 {
		return "", nil, nil
	}
	return string(page.Kvs[0].Key), page.Kvs[0].Value, nil
}

// Values returns the values of those of a few keys that exist.
func (m *Members) Values(ctx context.Context, keys []string) (map[string][]byte, error) {
	c, _, err := m.quorate(ctx, 0, nil)
	var answers []*clientv3.GetResponse
	if err == nil {
		ctx, cancel := timing.WithTimeout(ctx, rangeTimeout, timing.CallTrips)
		defer cancel()
		answers, err = parallel.Try(len(keys), keys, func(key string) (*clientv3.GetResponse, error) { return c.Get(ctx, key) })
	}
	if err != nil {
		return nil, fmt.Errorf("etcd: read values: %w", err)
	}
	values := map[string][]byte{}
	for _, answer := range answers {
		for _, kv := range answer.Kvs {
			values[string(kv.Key)] = kv.Value
		}
	}
	return values, nil
}

// KeyRevisions returns every key with the revision of its last change, and the revision at which it has read them all.
// Unlike a hash, it blocks no write.
func (m *Members) KeyRevisions(ctx context.Context) (keys map[string]int64, revision int64, err error) {
	const all = "\x00" // as the end of a range, it means no end
	c, _, err := m.quorate(ctx, 0, nil)
	if err != nil {
		return nil, 0, fmt.Errorf("etcd: list all keys: %w", err)
	}
	asking, cancel := timing.WithTimeout(ctx, rangeTimeout, timing.CallTrips)
	defer cancel()
	now, err := c.Get(asking, all)
	if err == nil {
		keys, revision = map[string]int64{}, now.Header.Revision
		err = c.visitKeys(ctx, all, all, revision, func(key string, modified int64) { keys[key] = modified })
	}
	if err != nil {
		return nil, 0, fmt.Errorf("etcd: list all keys: %w", err)
	}
	return keys, revision, nil
}

// visitKeys reads a range in pages. With revision 0, each page has the newest state.
func (c *conn) visitKeys(ctx context.Context, from, end string, revision int64, visit func(key string, modified int64)) error {
	for {
		ctx, cancel := timing.WithTimeout(ctx, rangeTimeout, timing.CallTrips)
		page, err := c.Get(ctx, from, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithKeysOnly(), clientv3.WithLimit(keysPerPage))
		cancel()
		if err != nil {
			return err
		}
		for _, kv := range page.Kvs {
			visit(string(kv.Key), kv.ModRevision)
			from = string(kv.Key) + "\x00"
		}
		if !page.More {
			return nil
		}
	}
}

// KeysWithOtherValues returns the keys below directory whose values are not prefix and something more.
// etcd does the comparing, so no value crosses the link.
func (m *Members) KeysWithOtherValues(ctx context.Context, directory, prefix string) (keys []string, _ error) {
	c, _, err := m.quorate(ctx, 0, nil)
	if err == nil {
		keys, err = c.keys(ctx, directory)
	}
	for _, size := range []int{keysPerComparison, 1} {
		if err == nil {
			keys, err = c.suspects(ctx, slices.Collect(slices.Chunk(keys, size)), prefix)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("etcd: compare the values below %s: %w", directory, err)
	}
	return keys, nil
}

// suspects returns the keys of each run that spans a value without the prefix.
func (c *conn) suspects(ctx context.Context, runs [][]string, prefix string) ([]string, error) {
	group, ctx := errgroup.WithContext(ctx)
	if group.SetLimit(8); timing.LinkOf(ctx).Far() {
		group.SetLimit(128)
	}
	for i, run := range runs {
		group.Go(func() error {
			ctx, cancel := timing.WithTimeout(ctx, rangeTimeout, timing.CallTrips)
			defer cancel()
			from, to := run[0], run[len(run)-1]+"\x00"
			answer, err := c.Txn(ctx).If(
				clientv3.Compare(clientv3.Value(from), ">", prefix).WithRange(to),
				clientv3.Compare(clientv3.Value(from), "<", clientv3.GetPrefixRangeEnd(prefix)).WithRange(to),
			).Else(clientv3.OpGet(from, clientv3.WithRange(to), clientv3.WithCountOnly())).Commit()
			// The comparisons also fail if all these keys have been deleted since.
			if err == nil && (answer.Succeeded || answer.Responses[0].GetResponseRange().Count == 0) {
				runs[i] = nil
			}
			return err
		})
	}
	err := group.Wait()
	return slices.Concat(runs...), err
}
