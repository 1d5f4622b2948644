package etcdtest

import (
	"context"
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/slowline"
)

func TestAFarOperatorSeesAHealthyCluster(t *testing.T) {
	t.Parallel()
	const roundTrip = 300 * time.Millisecond
	c := Start(t, 3)
	c.Ready(c.Connect())
	line := slowline.New(slowline.Shape{RoundTrip: roundTrip, Jitter: roundTrip / 10})
	defer line.Close()
	targets := c.Targets()
	for i, near := range targets {
		targets[i].Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			across, err := line.Forward(address)
			if err != nil {
				return nil, err
			}
			return (&net.Dialer{}).DialContext(ctx, network, across)
		}
		targets[i].TLS = func(ctx context.Context) (*tls.Config, error) {
			if !phase.Pause(ctx, 12*roundTrip) { // SFTP starts, and reads the files
				return nil, ctx.Err()
			}
			return near.TLS(ctx)
		}
	}
	probe := func(ctx context.Context) quorum.Verdict {
		m := etcd.NewMembers(targets, nil)
		defer func() { _ = m.Close() }()
		return m.Probe(ctx, etcd.Options{})
	}
	if v := probe(t.Context()); v.State == quorum.Pass {
		t.Fatal("fixed limits are enough for this line, so it tests nothing")
	}
	ctx := timing.WithLink(t.Context())
	timing.LinkOf(ctx).Record("any", roundTrip)
	// A busy machine only adds to a latency, so one quick answer proves that the link is left out.
	quick := map[string]bool{}
	for deadline := time.Now().Add(2 * time.Minute); len(quick) < len(targets); {
		v := probe(ctx)
		for _, m := range v.Members {
			if v.State == quorum.Pass && m.Latency.Duration() < roundTrip*9/10 {
				quick[m.Name] = true
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("only %v passed with a latency that leaves the link out; last %s: %q\n%+v", quick, v.State, v.Reasons, v.Members)
		}
	}
}
