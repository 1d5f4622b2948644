package etcd

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// A certificate read or a dial must not block a probe, even if it ignores the context.
func TestHostsThatNeverAnswer(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, hostsThatNeverAnswer)
}

func hostsThatNeverAnswer(t *testing.T) {
	end := make(chan struct{})
	t.Cleanup(func() { close(end) })
	noTLS := func(context.Context) (*tls.Config, error) { <-end; return nil, net.ErrClosed }
	yesTLS := func(context.Context) (*tls.Config, error) { return &tls.Config{}, nil }
	dial := func(context.Context, string, string) (net.Conn, error) { <-end; return nil, net.ErrClosed }
	m := NewMembers([]Target{
		{Name: "cp-1", PeerURL: peer1, ClientURL: "https://127.0.0.1:2379", Dial: dial, TLS: noTLS},
		{Name: "cp-2", PeerURL: peer2, ClientURL: "https://127.0.0.1:2379", Dial: dial, TLS: yesTLS},
	}, nil)
	defer m.Close()
	began := time.Now()
	v := m.Probe(context.Background(), Options{})
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the probe took %s", took)
	}
	if v.State != quorum.Unknown || v.Voters != 2 || v.Healthy != 0 {
		t.Errorf("%s %s %v", v.State, v.Numbers, v.Reasons)
	}
	for _, r := range v.Members {
		if r.State != quorum.MemberUnreachable || !strings.HasPrefix(r.Why, "ssh: timeout") || !r.HostDown {
			t.Errorf("%s: %s, %s", r.Name, r.State, r.Why)
		}
	}
}

// Each dial through a distant host costs a round trip.
func TestAMemberIsDialledOnce(t *testing.T) {
	t.Parallel()
	m := (&scripted{members: []*pb.Member{{ID: 1, Name: "cp-1", PeerURLs: []string{peer1}}}}).serve(t)
	var dials atomic.Int32
	dial := m.targets[0].Dial
	m.targets[0].Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		dials.Add(1)
		return dial(ctx, network, address)
	}
	for range 3 {
		if c, _, a := m.reach(t.Context(), m.targets[0].ClientURL, m.targets[0]); c == nil {
			t.Fatalf("%+v", a)
		}
	}
	if n := dials.Load(); n != 1 {
		t.Errorf("%d connections were made, want 1", n)
	}
}

func TestAClosedSetOfMembersAnswersNothing(t *testing.T) {
	m := NewMembers(nil, nil)
	m.Close()
	if v := m.Probe(context.Background(), Options{}); v.State != quorum.Unknown {
		t.Errorf("without targets: %s", v.State)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if err := m.Remove(ctx, 5); err == nil || !strings.Contains(err.Error(), "no voter answers") {
		t.Errorf("remove: %v", err)
	}
	if err := m.Remove(ctx, 0); err == nil {
		t.Error("member 0 was removed")
	}
}
