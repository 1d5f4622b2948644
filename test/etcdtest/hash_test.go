package etcdtest

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/quorum"
)

func TestALargeDatabaseIsHashedUpToTheWantedSize(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, WithQuota(4*etcd.SmallDatabase))
	m := c.Connect()
	c.Ready(m)
	client, value := c.client(t), strings.Repeat("x", 1<<20)
	for range etcd.SmallDatabase>>20 + 8 {
		if _, err := client.Put(t.Context(), "/registry/large", value); err != nil {
			t.Fatal(err)
		}
	}
	v, err := m.Gate(t.Context(), quorum.Want{Voters: 1, AllHealthy: true, Hash: true}, time.Minute)
	if err != nil || v.LargestDatabase() <= etcd.SmallDatabase {
		t.Fatalf("the database has %d bytes: %v", v.LargestDatabase(), err)
	}
	for limit, want := range map[int64]bool{0: true, etcd.LiveHashLimit: true, etcd.SmallDatabase: false} {
		view := m.Observe(t.Context(), etcd.Options{Hash: true, HashUpTo: limit}).Views[0]
		if hashed := view.Hash != nil; hashed != want || view.HashErr != "" {
			t.Errorf("up to %d bytes: hashed: %t; %s", limit, hashed, view.HashErr)
		}
	}
}
