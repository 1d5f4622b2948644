package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// conn is one connection to one member, from one vantage point. Only a
// connection that has answered is kept.
type conn struct {
	*clientv3.Client
	// maint shares the connection; clientv3's own Maintenance redials for every Status and HashKV.
	maint clientv3.Maintenance

	mu      sync.Mutex
	first   net.Conn // until gRPC takes it
	dialErr error    // of the last reconnect
	holders int      // long calls that Close must not cut
	closing bool
}

// connect dials first and hands the TCP connection to a new client. That saves creating a
// client where nothing listens, as on a master that has not joined yet.
func connect(ctx context.Context, to string, via Target, cfg *tls.Config) (*conn, error) {
	at, err := url.Parse(to)
	if err != nil {
		return nil, fmt.Errorf("%s: etcd client: %w", via.Name, err)
	}
	c, began := &conn{}, time.Now()
	if c.first, err = via.dial(ctx, at.Host); err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if nc := c.takeFirst(); nc != nil {
			return nc, nil
		}
		nc, err := via.dial(ctx, addr)
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return nil, err // gRPC replaced this attempt, so the error means nothing
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.dialErr = err
		return nc, err
	}
	c.Client, err = clientv3.New(clientv3.Config{
		Endpoints:       []string{to},
		TLS:             cfg,
		Logger:          zap.NewNop(),
		MaxUnaryRetries: 1, // a gate polls by itself and wants to see every failure
		Context:         context.WithoutCancel(ctx),
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(dial),
			// clientv3 resolves its endpoints first without this policy, then with it. gRPC would drop
			// the pending connection when the policy changes.
			grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy": "round_robin"}`),
			// clientv3 makes every request wait for a connection; we want to
			// know at once why there is none.
			grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
				return next(ctx, method, req, reply, cc, append(opts, grpc.WaitForReady(false))...)
			}),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.5, MaxDelay: time.Second},
				MinConnectTimeout: max(timing.Allow(ctx, DialTimeout, timing.HandshakeTrips)-time.Since(began), time.Millisecond), // what is left for the TLS handshake
			}),
		},
	})
	if err != nil {
		c.closeFirst()
		return nil, fmt.Errorf("%s: etcd client: %w", via.Name, err)
	}
	c.maint = clientv3.NewMaintenanceFromMaintenanceClient(pb.NewMaintenanceClient(c.ActiveConnection()), c.Client)
	return c, nil
}

// dial makes a TCP connection within DialTimeout.
func (t Target) dial(ctx context.Context, addr string) (net.Conn, error) {
	return within(ctx, timing.Allow(ctx, DialTimeout, timing.CallTrips), func(ctx context.Context) (net.Conn, error) {
		return t.Dial(ctx, "tcp", addr)
	}, func(nc net.Conn) { nc.Close() })
}

func (c *conn) takeFirst() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	nc := c.first
	c.first = nil
	return nc
}

func (c *conn) closeFirst() {
	if nc := c.takeFirst(); nc != nil {
		nc.Close()
	}
}

// hold keeps the connection open for a long call, until the function that it returns is called. A probe that
// gets no answer from the busy member meanwhile would close it.
func (c *conn) hold() (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holders++
	return sync.OnceFunc(func() {
		c.mu.Lock()
		c.holders--
		closing := c.closing
		c.mu.Unlock()
		if closing {
			c.Close()
		}
	})
}

// Close ends the connection, as soon as nobody holds it.
func (c *conn) Close() {
	c.mu.Lock()
	c.closing = true
	held := c.holders > 0
	c.mu.Unlock()
	if held {
		return
	}
	c.closeFirst()
	c.Client.Close()
}

// within runs f for at most d, also when f is slow to notice that its context
// has ended; a result that comes too late is given to discard.
func within[T any](ctx context.Context, d time.Duration, f func(context.Context) (T, error), discard func(T)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		defer cancel()
		v, err := f(ctx)
		done <- result{v, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
	}
	select {
	case r := <-done: // both at once: the answer counts
		return r.value, r.err
	default:
	}
	go func() {
		if r := <-done; r.err == nil {
			discard(r.value)
		}
	}()
	var none T
	return none, ctx.Err()
}

// status fetches the member's status.
func (c *conn) status(ctx context.Context) (*quorum.Status, error) {
	ctx, cancel := timing.WithTimeout(ctx, CallTimeout, timing.CallTrips)
	defer cancel()
	r, err := c.maint.Status(ctx, "")
	if err != nil {
		return nil, err
	}
	return &quorum.Status{
		ClusterID: quorum.MemberID(r.Header.ClusterId), MemberID: quorum.MemberID(r.Header.MemberId),
		Leader: quorum.MemberID(r.Leader), Term: r.RaftTerm, RaftIndex: r.RaftIndex, AppliedIndex: r.RaftAppliedIndex,
		Revision: r.Header.Revision, DBSize: r.DbSize, DBInUse: r.DbSizeInUse, DBQuota: r.DbSizeQuota,
		Version: r.Version, Learner: r.IsLearner, Errors: r.Errors,
	}, nil
}

// list reads the member list, through quorum unless local.
func (c *conn) list(ctx context.Context, local bool) ([]quorum.Listed, error) {
	ctx, cancel := timing.WithTimeout(ctx, CallTimeout, timing.CallTrips)
	defer cancel()
	var opts []clientv3.OpOption
	if local {
		opts = append(opts, clientv3.WithSerializable())
	} else {
		ctx = clientv3.WithRequireLeader(ctx) // without a leader, fail at once instead of at the deadline
	}
	r, err := c.MemberList(ctx, opts...)
	if err != nil {
		return nil, err
	}
	return listed(r.Members), nil
}

func listed(members []*pb.Member) []quorum.Listed {
	out := make([]quorum.Listed, 0, len(members))
	for _, m := range members {
		out = append(out, quorum.Listed{ID: quorum.MemberID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Learner: m.IsLearner})
	}
	return out
}

// outcome explains why the member did not answer.
func (c *conn) outcome(err error) (quorum.Outcome, string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dialErr != nil { // it was connected once; reconnecting failed
		return classifyDial(c.dialErr), reason(c.dialErr)
	}
	if isTimeout(err) {
		return quorum.Hung, "no answer in time"
	}
	return quorum.Rejected, reason(err)
}

func isTimeout(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return true
	}
	s, ok := status.FromError(err)
	if !ok {
		return false
	}
	// A handshake that hangs comes back as Unavailable with the cause in its text.
	return s.Code() == codes.DeadlineExceeded || s.Code() == codes.Canceled ||
		s.Code() == codes.Unavailable && containsAny(s.Message(), "context deadline exceeded", "i/o timeout")
}

// reason returns an error's text without gRPC's prefixes.
func reason(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded {
		return quorum.TimeoutText
	}
	msg := err.Error()
	if s, ok := status.FromError(err); ok {
		msg = s.Message()
	}
	if _, after, found := strings.Cut(msg, "authentication handshake failed: "); found {
		msg = strings.TrimSuffix(after, `"`)
	}
	return msg
}

func containsAny(s string, subs ...string) bool {
	return slices.ContainsFunc(subs, func(sub string) bool { return strings.Contains(s, sub) })
}
