package etcd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// clusterHeader carries the cluster ID in etcd's responses to peers.
const clusterHeader = "X-Etcd-Cluster-ID"

// askPeerPort reads the cluster ID from a member's peer port, which accepts the host's
// client certificate too. An etcd that has had no quorum since it started ignores clients
// but answers there. That tells a member with pre-restore data from a hung one. The
// channel gets 0 if there is no answer within DialTimeout.
func (m *Members) askPeerPort(ctx context.Context, t Target) <-chan quorum.MemberID {
	said := make(chan quorum.MemberID, 1)
	if t.Dial == nil {
		said <- 0
		return said
	}
	go func() {
		id, err := m.peerCluster(ctx, t)
		if err != nil {
			id = 0 // the parallel attempts report what is wrong
		}
		said <- id
	}()
	return said
}

func (m *Members) peerCluster(ctx context.Context, t Target) (id quorum.MemberID, err error) {
	ctx, cancel := timing.WithTimeout(ctx, DialTimeout, timing.RequestTrips)
	defer cancel()
	cfg, err := m.clientTLS(ctx, t)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(t.PeerURL, "/")+"/members", nil)
	if err != nil {
		return 0, fmt.Errorf("%s: etcd's peer port: %w", t.Name, err)
	}
	tr := oneshot.Transport{TLS: cfg.Clone(),
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return t.dial(ctx, addr) }}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		return 0, fmt.Errorf("%s: etcd's peer port: %w", t.Name, err)
	}
	defer resp.Body.Close()
	if err := id.UnmarshalText([]byte(resp.Header.Get(clusterHeader))); err != nil {
		return 0, fmt.Errorf("%s: etcd's peer port: %w", t.Name, err)
	}
	return id, nil
}
