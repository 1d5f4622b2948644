package etcdtest

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// Client returns a client of this member alone, as its master's API server is. It repeats no request.
func (m *Member) Client(t testing.TB) *clientv3.Client {
	t.Helper()
	tls, err := m.c.pki.client(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, TLS: tls, Logger: zap.NewNop(), MaxUnaryRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() }) // it always says "context canceled"
	return client
}

// Prolong keeps a defragmentation from ending, with all its locks held, as a large database would. It cannot
// close the old file while a snapshot reads from it.
func (m *Member) Prolong() (release func() error) { return m.etcd.Server.Backend().Snapshot().Close }

// WithoutQuotaInStatus makes the members answer as etcd before 3.6 does.
func WithoutQuotaInStatus() Option {
	hide := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		answer, err := next(ctx, request)
		if status, is := answer.(*pb.StatusResponse); is && status != nil {
			status.DbSizeQuota = 0
		}
		return answer, err
	}
	return func(c *Cluster) { c.serving = append(c.serving, grpc.ChainUnaryInterceptor(hide)) }
}
