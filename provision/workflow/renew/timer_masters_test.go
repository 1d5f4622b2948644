package renew

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/etcdtest"
)

// use writes and reads as an API server does, for three election timeouts. Any failure ends it.
func use(ctx context.Context, clients []*clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for began := time.Now(); time.Since(began) < 3*quorum.ElectionTimeout; time.Sleep(20 * time.Millisecond) {
		for _, client := range clients {
			lease, err := client.Grant(ctx, 60)
			if err != nil {
				return err
			}
			if _, err := client.Put(ctx, "/registry/event", "new", clientv3.WithLease(lease.ID)); err != nil {
				return err
			}
			if _, err := client.Get(ctx, "/registry/event"); err != nil {
				return err
			}
		}
	}
	return nil
}

func TestRealMembersDefragmentWithoutAFailedWrite(t *testing.T) {
	t.Parallel()
	c, ctx := etcdtest.Start(t, 3), t.Context()
	members := c.Connect()
	first := c.Ready(members)
	var revision int64
	for range 16 {
		put, err := c.Members[0].Client(t).Put(ctx, "/registry/large", strings.Repeat("x", 512<<10))
		if err != nil {
			t.Fatal(err)
		}
		revision = put.Header.Revision
	}
	if err := members.Compact(ctx, revision); err != nil {
		t.Fatal(err)
	}
	own := func(m *etcdtest.Member) ownMember {
		block := func(ctx context.Context) error { return members.Defragment(ctx, m.Name) }
		return ownMember{all: members, block: block, op: quorum.Operation{Kind: quorum.OpDefragment, Host: m.Name, PeerURL: m.PeerURL}}
	}
	for _, m := range c.Members { // one of them leads
		var others []*clientv3.Client
		for _, other := range c.Members {
			if other != m {
				others = append(others, other.Client(t))
			}
		}
		release, ended := m.Prolong(), make(chan error, 1)
		go func() { ended <- own(m).defragment(ctx, func(context.Context) error { return nil }) }()
		awaitBlocked(t, m.Client(t), ended)
		if err := errors.Join(use(ctx, others), release(), <-ended); err != nil {
			t.Fatalf("%s: %v", m.Name, err)
		}
		if s, err := members.MemberStatus(ctx, m.Name); err != nil || s.DBSize > 4<<20 {
			t.Errorf("%s afterwards: %+v, %v", m.Name, s, err)
		}
	}
	if last := members.Probe(ctx, etcd.Options{}); last.Term != first.Term {
		t.Errorf("there was an election: term %d, at first %d", last.Term, first.Term)
	}

	stopAnother := func(context.Context) error { c.Members[2].Stop(); return nil }
	if err := own(c.Members[0]).defragment(ctx, stopAnother); !errors.As(err, new(*quorum.Error)) {
		t.Errorf("another member has stopped while the clients left: %v", err)
	}
}

// awaitBlocked returns once the member answers no read of its own data.
func awaitBlocked(t *testing.T, client *clientv3.Client, ended <-chan error) {
	t.Helper()
	for {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := client.Get(ctx, "/registry/event", clientv3.WithSerializable())
		cancel()
		if err != nil {
			return
		}
		select {
		case err := <-ended:
			t.Fatalf("the member was never blocked: %v", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// fillWithObjects writes until etcd raises NOSPACE.
func fillWithObjects(t *testing.T, client *clientv3.Client) (keys []string) {
	t.Helper()
	for {
		key := fmt.Sprint("/registry/burst/", len(keys))
		_, err := client.Put(t.Context(), key, strings.Repeat("x", 128<<10))
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return keys
		}
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
}

// relieveAtOnce runs the timers of all masters side by side, and fails if two members are defragmented together.
func relieveAtOnce(t *testing.T, c *etcdtest.Cluster) []error {
	var names []string
	for _, m := range c.Members {
		names = append(names, m.Name)
	}
	var blocked atomic.Int32
	return parallel.Map(names, func(self string) error {
		members := c.Connect()
		full := fullEtcd{all: members, names: names, self: self, maxWait: time.Minute, requireIdle: func(context.Context) error { return nil }}
		full.defragment = func(ctx context.Context, _ quorum.Status) error {
			defer blocked.Add(-1)
			if blocked.Add(1) > 1 {
				t.Errorf("%s began while another member was defragmented", self)
			}
			return errors.Join(timing.Sleep(ctx, 300*time.Millisecond), members.Defragment(ctx, self))
		}
		_, err := full.relieve(t.Context())
		if _, waits := whyWaiting(err); waits { // the files differ in size, so this member may have had no part
			return nil
		}
		return err
	})
}

func TestRealMembersTakeWritesAgainOnceABurstIsDeleted(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 1} {
		c, ctx := etcdtest.Start(t, size, etcdtest.WithQuota(16<<20)), t.Context()
		c.Ready(c.Connect())
		client := c.Members[0].Client(t)
		burst := fillWithObjects(t, client)
		if _, err := client.Grant(ctx, 15); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatalf("a full etcd answers a request for a lease with %v", err)
		}
		for _, key := range burst[1:] {
			if _, err := client.Delete(ctx, key); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := client.Put(ctx, "/registry/new", "x"); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatalf("%d members, before the timers: %v", size, err)
		}
		if err := errors.Join(relieveAtOnce(t, c)...); err != nil {
			t.Errorf("%d members: %v", size, err)
		}
		for _, m := range c.Members {
			_, err := m.Client(t).Put(ctx, "/registry/new", strings.Repeat("x", 512<<10))
			kept, reading := m.Client(t).Get(ctx, burst[0], clientv3.WithCountOnly())
			if err != nil || reading != nil || kept.Count != 1 {
				t.Errorf("%s afterwards: %v, %v", m.Name, err, reading)
			}
		}
	}
}
