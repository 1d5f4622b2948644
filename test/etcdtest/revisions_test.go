package etcdtest

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/backup"
)

func TestRevisionsTellWhatWasWrittenSinceASnapshot(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m, client := c.Connect(), c.client(t)
	c.Ready(m)
	commit := func(all []clientv3.Op) {
		for ops := range slices.Chunk(all, 100) {
			if _, err := client.Txn(t.Context()).Then(ops...).Commit(); err != nil {
				t.Fatal(err)
			}
		}
	}
	puts := func(format string, count int) (ops []clientv3.Op) {
		for i := range count {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf(format, i), "value"))
		}
		return ops
	}
	commit(slices.Concat(puts("/k/%04d", 1400), puts("/k0%d", 500), puts("/j/%d", 500)))
	commit([]clientv3.Op{clientv3.OpDelete("/k/0007")})
	then, err := backup.Revisions(t.Context(), c.Snapshot(t, m, c.Targets()[0].Name))
	if err != nil {
		t.Fatal(err)
	}
	commit(append(puts("/k/0100-%d", 700), clientv3.OpDelete("/k/0451"), clientv3.OpPut("/k/0901", "other"))) // these two begin pages
	now, err := m.Revisions(t.Context(), "/k/", slices.Sorted(maps.Keys(then)))
	if err != nil {
		t.Fatal(err)
	}
	var differ []string
	for i := range 1400 {
		if key := fmt.Sprintf("/k/%04d", i); then[key] != now[key] {
			differ = append(differ, key)
		}
	}
	if len(now) != 1400-2+700 || !slices.Equal(differ, []string{"/k/0451", "/k/0901"}) {
		t.Errorf("etcd has %d keys, and these differ: %q", len(now), differ)
	}
}
