package etcdtest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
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
	// etcd saves its writes in batches, and the size lacks the last one until something forces it out.
	if _, err := client.Defragment(t.Context(), c.Members[0].ClientURL); err != nil {
		t.Fatal(err)
	}
	v, err := m.Gate(t.Context(), quorum.Want{Voters: 1, AllHealthy: true, Hash: true}, time.Minute)
	if err != nil || v.LargestDatabase() <= etcd.SmallDatabase {
		t.Fatalf("the database has %d bytes: %v", v.LargestDatabase(), err)
	}
	works := func(context.Context) error { return nil }
	fails := func(context.Context) error { return errors.New("no such file") }
	for name, row := range map[string]struct {
		limit         int64
		preload       func(context.Context) error
		hashed, fails bool
	}{
		"without clients, whatever the preload says": {0, fails, true, false},
		"with clients, after a preload":              {etcd.LiveHashLimit, works, true, false},
		"with clients, not if the preload fails":     {etcd.LiveHashLimit, fails, false, true},
		"with clients, not without a preload":        {etcd.LiveHashLimit, nil, false, false},
		"not above the limit":                        {etcd.SmallDatabase, works, false, false},
	} {
		targets := c.Targets()
		targets[0].Preload = row.preload
		members := etcd.NewMembers(targets, nil)
		view := members.Observe(t.Context(), etcd.Options{Hash: true, HashUpTo: row.limit}).Views[0]
		if err := members.Close(); err != nil {
			t.Error(err)
		}
		if hashed := view.Hash != nil; hashed != row.hashed || row.fails != (view.HashErr != "") {
			t.Errorf("%s: hashed: %t; %s", name, hashed, view.HashErr)
		}
	}
}
