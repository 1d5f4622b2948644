package schedule

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// The keys in etcd, beside Kubernetes' own.
const (
	lastKey = "/ha-install/backup/last"
	turnKey = "/ha-install/backup/turn"
	// sendingKey is the turn to send backups to the destinations.
	sendingKey = "/ha-install/backup/sending"
	// renewalKey is the turn to renew certificates, or to defragment.
	renewalKey = "/ha-install/certificates/turn"
)

const (
	// turnTTL is the lease's TTL in seconds.
	turnTTL = 15
	// blockedTTL is that of a turn whose member answers nothing meanwhile, so its lease cannot be renewed. It outlasts
	// the timer's service.
	blockedTTL  = 20 * 60
	callTimeout = 5 * time.Second
)

// ErrTaken means that another master holds the lease or has just recorded a backup.
var ErrTaken = errors.New("another master has the turn")

// ErrLost means that the lease expired before the backup finished. This process
// was frozen or cut off from etcd's majority.
var ErrLost = errors.New("the turn was lost: etcd has not heard from this master for too long")

// Records accesses the schedule's keys in etcd through one member.
type Records struct {
	client   *clientv3.Client
	endpoint string
}

// Open creates a client for the member at endpoint. It sends no request.
func Open(ctx context.Context, endpoint string, cfg *tls.Config) (*Records, error) {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{endpoint}, TLS: cfg, Logger: zap.NewNop(),
		Context:     context.WithoutCancel(ctx), // the lease must be revoked even after cancellation
		DialTimeout: etcd.DialTimeout, DialKeepAliveTime: callTimeout, DialKeepAliveTimeout: callTimeout,
	})
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	return &Records{c, endpoint}, nil
}

// Close ends the connection.
func (r *Records) Close() { _ = r.client.Close() } // always says "context canceled"

// Voter is a member that votes.
type Voter struct {
	ID        quorum.MemberID
	Name      string
	PeerURL   string
	ClientURL string
}

// View is the result of a quorum read of the members and records.
type View struct {
	Self   Voter // the member that was asked
	Voters []Voter
	// Cluster is the ID of the cluster, which a restore changes.
	Cluster quorum.MemberID
	Last    *BackupRecord // of this cluster; nil for none
	Holder  string        // the lease holder; "" if none
	// rev is the ModRevision of Last. Take fails if it has changed.
	rev int64
}

// Names returns the voters' names.
func (v View) Names() []string {
	var names []string
	for _, m := range v.Voters {
		names = append(names, m.Name)
	}
	return names
}

// ReadView reads the members and records with quorum reads.
func (r *Records) ReadView(ctx context.Context) (View, error) {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), callTimeout)
	defer cancel()
	var v View
	list, err := r.client.MemberList(ctx)
	if err != nil {
		return v, fmt.Errorf("etcd: member list: %w", err)
	}
	v.Cluster = quorum.MemberID(list.Header.ClusterId)
	for _, m := range list.Members {
		if m.IsLearner || m.Name == "" || len(m.ClientURLs) == 0 || len(m.PeerURLs) == 0 {
			continue
		}
		voter := Voter{quorum.MemberID(m.ID), m.Name, m.PeerURLs[0], m.ClientURLs[0]}
		v.Voters = append(v.Voters, voter)
		if m.ID == list.Header.MemberId {
			v.Self = voter
		}
	}
	slices.SortFunc(v.Voters, func(a, b Voter) int { return strings.Compare(a.Name, b.Name) })
	got, err := r.client.Txn(ctx).Then(clientv3.OpGet(lastKey), clientv3.OpGet(turnKey)).Commit()
	if err != nil {
		return v, fmt.Errorf("etcd: records of backups: %w", err)
	}
	for _, kv := range got.Responses[0].GetResponseRange().Kvs {
		v.rev = kv.ModRevision
		var n BackupRecord
		// Ignore a record that is unreadable or predates a restore. Its backup may be on a lost host.
		if json.Unmarshal(kv.Value, &n) == nil && n.ClusterID == v.Cluster {
			v.Last = &n
		}
	}
	for _, kv := range got.Responses[1].GetResponseRange().Kvs {
		v.Holder = string(kv.Value)
	}
	return v, nil
}

// Turn is the lease to take a backup. It expires when the process dies or loses
// contact with etcd.
type Turn struct {
	records *Records
	session *concurrency.Session
	key     string
	rev     int64 // CreateRevision of key
}

// Take acquires the lease. It returns ErrTaken if another master holds it or has
// recorded a backup since v. The returned context ends with the lease.
func (r *Records) Take(ctx context.Context, v View) (*Turn, context.Context, error) {
	return r.take(ctx, turnKey, turnTTL, v, clientv3.Compare(clientv3.ModRevision(lastKey), "=", v.rev))
}

// TakeSending is Take for the turn to send backups to the destinations. Several masters hold each backup, and one upload is enough.
func (r *Records) TakeSending(ctx context.Context, v View, destination string) (*Turn, context.Context, error) {
	return r.take(ctx, sendingKey+"/"+destination, turnTTL, v)
}

// TakeRenewal is Take for the turn to renew certificates. Backups go on beside it.
func (r *Records) TakeRenewal(ctx context.Context, v View) (*Turn, context.Context, error) {
	return r.take(ctx, renewalKey, turnTTL, v)
}

// TakeDefragmentation is TakeRenewal for a master that will block its own member. It also returns ErrTaken during a
// backup: a defragmentation stays blocked until the snapshots of its member have ended.
func (r *Records) TakeDefragmentation(ctx context.Context, v View) (*Turn, context.Context, error) {
	return r.take(ctx, renewalKey, blockedTTL, v, clientv3.Compare(clientv3.CreateRevision(turnKey), "=", 0))
}

func (r *Records) take(ctx context.Context, key string, ttl int, v View, conditions ...clientv3.Cmp) (*Turn, context.Context, error) {
	session, err := concurrency.NewSession(r.client, concurrency.WithTTL(ttl), concurrency.WithContext(ctx))
	if err != nil {
		return nil, nil, fmt.Errorf("etcd: a lease for the turn: %w", err)
	}
	t := &Turn{records: r, session: session, key: key}
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conditions = append(conditions, clientv3.Compare(clientv3.CreateRevision(key), "=", 0))
	done, err := r.client.Txn(asking).If(conditions...).Then(clientv3.OpPut(key, v.Self.Name, clientv3.WithLease(session.Lease()))).Commit()
	if err == nil && !done.Succeeded {
		err = ErrTaken
	}
	if err != nil {
		t.End(ctx)
		return nil, nil, fmt.Errorf("take the turn: %w", err)
	}
	t.rev = done.Header.Revision
	working, lost := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-session.Done():
			lost(ErrLost)
		case <-ctx.Done():
		}
	}()
	return t, working, nil
}

// mine is a transaction condition that holds while this master owns the lease.
func (t *Turn) mine() clientv3.Cmp {
	return clientv3.Compare(clientv3.CreateRevision(t.key), "=", t.rev)
}

// Held checks that this master still owns the lease.
func (t *Turn) Held(ctx context.Context) error { return t.commit(ctx) }

// Record records a backup and releases the turn in one transaction.
func (t *Turn) Record(ctx context.Context, n BackupRecord) error {
	value, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return t.commit(ctx, clientv3.OpPut(lastKey, string(value)), clientv3.OpDelete(turnKey))
}

func (t *Turn) commit(ctx context.Context, ops ...clientv3.Op) error {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), callTimeout)
	defer cancel()
	done, err := t.records.client.Txn(ctx).If(t.mine()).Then(ops...).Commit()
	if err == nil && !done.Succeeded {
		err = ErrLost
	}
	return err
}

// End revokes the lease, so other masters need not wait for it to expire.
func (t *Turn) End(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	t.session.Orphan()
	_, _ = t.records.client.Revoke(ctx, t.session.Lease())
}
