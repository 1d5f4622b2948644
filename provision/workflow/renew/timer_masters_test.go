package renew

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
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
