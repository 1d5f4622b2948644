package weight

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ha-install/ha-install/test/lab"
)

const (
	// valueBytes is small because each member keeps its last 5,000 to 15,000 requests in memory.
	valueBytes = 32 << 10
	// valuesInARound are written between two looks at the database's size.
	valuesInARound = 2_000
	writersAtOnce  = 32
	// writePatience allows for an election on a machine that the writes keep busy.
	writePatience = time.Minute
)

// Fill writes the objects, and then values outside /registry until that many bytes of the database are in use.
// It keeps what an earlier call has written, and returns the size of the leader's file.
// It writes to etcd directly: through the API, the objects alone would take minutes.
func Fill(ctx context.Context, l *lab.Lab, masters []string, bytes int64) (size int64, _ error) {
	leader, err := dialLeader(ctx, l, masters)
	if err != nil {
		return 0, fmt.Errorf("weight: %w", err)
	}
	defer func() { _ = leader.Close() }()
	if err := writeObjects(ctx, leader); err != nil {
		return 0, fmt.Errorf("weight: write the objects: %w", err)
	}
	for {
		now, err := leader.Status(ctx, leader.Endpoints()[0])
		if err != nil {
			return 0, fmt.Errorf("weight: read the database's size: %w", err)
		}
		if now.DbSizeInUse >= bytes {
			return now.DbSize, nil
		}
		if err := writeValues(ctx, leader, min(valuesInARound, (bytes-now.DbSizeInUse)/valueBytes+1)); err != nil {
			return 0, fmt.Errorf("weight: write values: %w", err)
		}
	}
}

// writeObjects gives each object its own revision, as an API server does. Under Kubernetes 1.38, the
// controllers missed most namespaces that shared one.
func writeObjects(ctx context.Context, etcd clientv3.KV) error {
	const writtenKey = "/weight-objects"
	written, err := etcd.Get(ctx, writtenKey, clientv3.WithCountOnly())
	if err != nil || written.Count > 0 {
		return err
	}
	writers, writing := errgroup.WithContext(ctx)
	writers.SetLimit(writersAtOnce)
	for key, object := range objects() {
		writers.Go(func() error {
			value, err := runtime.Encode(storage, object)
			if err != nil {
				return err
			}
			return commit(writing, etcd, clientv3.OpPut(key, string(value)))
		})
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	return commit(ctx, etcd, clientv3.OpPut(writtenKey, ""))
}

func writeValues(ctx context.Context, etcd clientv3.KV, count int64) error {
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(writersAtOnce)
	for range count {
		writers.Go(func() error {
			return commit(ctx, etcd, clientv3.OpPut("/weight/"+rand.Text(), string(content(valueBytes))))
		})
	}
	return writers.Wait()
}

func commit(ctx context.Context, etcd clientv3.KV, op clientv3.Op) error {
	return lab.Await(ctx, "etcd to take a write", writePatience, func(ctx context.Context) error {
		_, err := etcd.Do(ctx, op)
		return err
	})
}

// dialLeader returns a client of the leader alone. A follower would pass each value on, at the cost of one more copy.
func dialLeader(ctx context.Context, l *lab.Lab, masters []string) (*clientv3.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, writePatience)
	defer cancel()
	hosts, err := l.Select(masters...)
	if err != nil {
		return nil, err
	}
	login, err := etcdLogin(ctx, l, masters[0])
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		endpoint := "https://" + net.JoinHostPort(h.Address, "2379")
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: login, Logger: zap.NewNop()})
		if err != nil {
			return nil, err
		}
		member, err := client.Status(ctx, endpoint)
		if err == nil && member.Leader == member.Header.MemberId {
			return client, nil
		}
		if err := errors.Join(err, client.Close()); err != nil {
			return nil, fmt.Errorf("%s: ask etcd: %w", h.Name, err)
		}
	}
	return nil, errors.New("no master leads etcd")
}

// etcdLogin returns the certificates that a master has for etcd's health checks.
func etcdLogin(ctx context.Context, l *lab.Lab, master string) (*tls.Config, error) {
	const pki = "/etc/kubernetes/pki/etcd/"
	ca, err := l.Exec(ctx, master, "cat", pki+"ca.crt")
	if err != nil {
		return nil, err
	}
	both, err := l.Exec(ctx, master, "cat", pki+"healthcheck-client.crt", pki+"healthcheck-client.key")
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(both, both)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, nil
}
