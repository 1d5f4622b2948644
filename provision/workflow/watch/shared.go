package watch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// The keys in etcd, beside Kubernetes' own. They are written only when their values change.
const (
	keyPrefix    = "/ha-install/alerts/"
	ledgerKey    = keyPrefix + "ledger"
	reportPrefix = keyPrefix + "masters/"
)

const (
	// leaseSeconds outlasts the slowest round, and is well within the wait for a dead master.
	leaseSeconds = 35
	etcdTimeout  = 4 * time.Second
	// storeAttempts suffice, because the masters write the ledger only when they have news.
	storeAttempts = 3
)

// report is what a master tells the others of itself.
type report struct {
	Faults   []alert.Alert `json:"faults,omitempty"`
	Partial  bool          `json:"partial,omitempty"`  // it may have further faults
	Planned  bool          `json:"planned,omitempty"`  // an operation is running
	Protects bool          `json:"protects,omitempty"` // its own backups could restore the cluster
	Release  string        `json:"release,omitempty"`  // of its API server
}

func anyReport(reports map[string]report, is func(report) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(reports)), is)
}

func releasesOf(reports map[string]report) (all []string) {
	for _, r := range reports {
		if r.Release != "" {
			all = append(all, r.Release)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// storedLedger names its cluster, because a restored one has a new ID and the old keys.
type storedLedger struct {
	ClusterID quorum.MemberID `json:"clusterID"`
	Alerts    alert.Ledger    `json:"alerts"`
}

// board is what the masters have written.
type board struct {
	others map[string]report
	sender string // "" if no master could get a lease
	ledger alert.Ledger

	cluster        quorum.MemberID
	ledgerValue    []byte
	ledgerRevision int64
	ownValue       []byte
	ownLease       clientv3.LeaseID
}

// shared is this master's connection to the board.
type shared struct {
	self   string
	url    string
	client *clientv3.Client
	lease  clientv3.LeaseID
}

// connect chooses this master's member, or else any other that has answered through quorum. A master whose own etcd is
// down can then still say why.
func (s *shared) connect(ctx context.Context, targets []etcd.Target, v quorum.Verdict) error {
	var own etcd.Target
	url := ""
	for _, t := range targets {
		m, _ := v.Find(0, t.PeerURL)
		works := m.Role == quorum.Voter && (m.Healthy || m.State == quorum.MemberAlarm)
		switch {
		case t.Name == s.self && works:
			own, url = t, t.ClientURL
		case t.Name == s.self:
			own = t
		case works && url == "":
			url = t.RemoteURL
		}
	}
	if url == "" || !v.Proven {
		return errors.New("no member has quorum")
	}
	if s.client != nil && s.url == url {
		return nil
	}
	s.disconnect()
	config, err := own.TLS(ctx)
	if err != nil {
		return err
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) { return own.Dial(ctx, "tcp", address) }
	s.url = url
	s.client, err = clientv3.New(clientv3.Config{
		Endpoints: []string{url}, TLS: config, Logger: zap.NewNop(), Context: context.WithoutCancel(ctx),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
	})
	return err
}

func (s *shared) disconnect() {
	if s.client != nil {
		_ = s.client.Close() // always says "context canceled"
		s.client = nil
	}
}

// exchange publishes this master's report, and reads the board. A full etcd refuses the report, but keeps the leases
// that exist. After an error, the next connection has the master's current certificate.
func (s *shared) exchange(ctx context.Context, own report) (board, error) {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), etcdTimeout)
	defer cancel()
	if s.lease != clientv3.NoLease {
		if _, err := s.client.KeepAliveOnce(ctx, s.lease); errors.Is(err, rpctypes.ErrLeaseNotFound) {
			s.lease = clientv3.NoLease
		}
	}
	value, _ := json.Marshal(own) // it has nothing that cannot be encoded
	b, err := s.read(ctx)
	outdated := !bytes.Equal(b.ownValue, value) || b.ownLease != s.lease
	if err == nil && outdated && s.publish(ctx, value) == nil {
		b, err = s.read(ctx)
	}
	if err != nil {
		s.disconnect()
	}
	return b, err
}

// publish keeps the revision at which the key was created, so a master that restarts its program stays the sender.
func (s *shared) publish(ctx context.Context, value []byte) error {
	if s.lease == clientv3.NoLease {
		granted, err := s.client.Grant(ctx, leaseSeconds)
		if err != nil {
			return err
		}
		s.lease = granted.ID
	}
	_, err := s.client.Put(ctx, reportPrefix+s.self, string(value), clientv3.WithLease(s.lease))
	return err
}

// read passes over a value that does not parse.
func (s *shared) read(ctx context.Context) (board, error) {
	got, err := s.client.Get(ctx, keyPrefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return board{}, err
	}
	b := board{others: map[string]report{}, cluster: quorum.MemberID(got.Header.ClusterId)}
	for _, kv := range got.Kvs {
		name, isReport := strings.CutPrefix(string(kv.Key), reportPrefix)
		if isReport && b.sender == "" {
			b.sender = name
		}
		var r report
		var stored storedLedger
		switch {
		case string(kv.Key) == ledgerKey:
			b.ledgerValue, b.ledgerRevision = kv.Value, kv.ModRevision
			if json.Unmarshal(kv.Value, &stored) == nil && stored.ClusterID == b.cluster {
				b.ledger = stored.Alerts
			}
		case name == s.self:
			b.ownValue, b.ownLease = kv.Value, clientv3.LeaseID(kv.Lease)
		case isReport && json.Unmarshal(kv.Value, &r) == nil:
			b.others[name] = r
		}
	}
	return b, nil
}

// store writes the ledger. If another master has done so since b was read, it merges that one first.
func (s *shared) store(ctx context.Context, b board, l alert.Ledger) error {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), etcdTimeout)
	defer cancel()
	for range storeAttempts {
		value, err := json.Marshal(storedLedger{b.cluster, l})
		if err != nil || bytes.Equal(value, b.ledgerValue) {
			return err
		}
		unchanged := clientv3.Compare(clientv3.ModRevision(ledgerKey), "=", b.ledgerRevision)
		done, err := s.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(ledgerKey, string(value))).Commit()
		if err != nil || done.Succeeded {
			return err
		}
		if b, err = s.read(ctx); err != nil {
			return err
		}
		l.Merge(b.ledger)
	}
	return errors.New("other masters keep writing the ledger")
}

// resign ends this master's lease, so that the next master sends. This one then queues behind the others.
func (s *shared) resign(ctx context.Context) {
	if s.client == nil || s.lease == clientv3.NoLease {
		return
	}
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(context.WithoutCancel(ctx)), etcdTimeout)
	defer cancel()
	if _, err := s.client.Revoke(ctx, s.lease); err == nil {
		s.lease = clientv3.NoLease
	}
}
