package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// pagesAtOnce bounds the values that etcd has loaded at one time.
const pagesAtOnce = 8

// Revisions returns the revision of the last write to each key that starts with directory. No value crosses the link.
// likely are sorted keys that etcd probably has. They only tell where its pages begin, so that a slow link
// need not carry one page after the other. The pages are not read at one revision.
func (m *Members) Revisions(ctx context.Context, directory string, likely []string) (map[string]int64, error) {
	c, _, err := m.quorate(ctx, 0, nil)
	if err != nil {
		return nil, fmt.Errorf("etcd: list %s: %w", directory, err)
	}
	likely = slices.DeleteFunc(slices.Clone(likely), func(key string) bool { return !strings.HasPrefix(key, directory) })
	bounds := []string{directory}
	const stride = keysPerPage * 9 / 10 // leaves space in a page for some new keys
	for i := stride; i < len(likely); i += stride {
		bounds = append(bounds, likely[i])
	}
	bounds = append(bounds, clientv3.GetPrefixRangeEnd(directory))

	var mu sync.Mutex
	revisions := make(map[string]int64, len(likely))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(pagesAtOnce)
	for i, from := range bounds[:len(bounds)-1] {
		group.Go(func() error {
			return c.visitKeys(ctx, from, bounds[i+1], 0, func(key string, modified int64) {
				mu.Lock()
				defer mu.Unlock()
				revisions[key] = modified
			})
		})
	}
	if err := group.Wait(); err != nil {
		return nil, fmt.Errorf("etcd: list %s: %w", directory, err)
	}
	return revisions, nil
}
