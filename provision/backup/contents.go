package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Contents summarizes a snapshot's database.
type Contents struct {
	Revision int64 `json:"revision"` // the newest
	Keys     int64 `json:"keys"`     // that exist at that revision
	Records  int64 `json:"records"`  // of all revisions that it holds
	// Compacted is the revision below which it holds no history.
	Compacted int64             `json:"compacted"`
	Members   []quorum.MemberID `json:"members"` // from the members bucket, sorted
	// EncryptedWith names the keys that its Secrets and other encrypted objects need, sorted.
	EncryptedWith []string `json:"encryptedWith,omitempty"`
	// Trial means that its cluster is a trial restore. Such a backup is not sent to production's destinations.
	Trial bool `json:"trial,omitempty"`
}

// The buckets and keys of etcd's database that are read here
// (server/storage/schema and server/storage/mvcc).
var (
	keyBucket     = []byte("key")
	alarmBucket   = []byte("alarm")
	metaBucket    = []byte("meta")
	memberBucket  = []byte("members")
	compactedKey  = []byte("scheduledCompactRev")
	consistentKey = []byte("consistent_index")
)

// A record name in the key bucket is two big-endian numbers around a separator
// byte. A tombstone has one more byte.
const (
	recordLen  = 8 + 1 + 8
	deletedLen = recordLen + 1
)

// Inspect opens a snapshot's database read-only, without starting etcd. It checks
// that every bucket and record is readable and that revisions are in order. It
// skips free pages, because bbolt's check of them can crash the process. It does
// not check that the values make sense to Kubernetes.
//
// If at is set, sum is the HashKV at that revision, or nil if the database no
// longer has that history.
func Inspect(ctx context.Context, file string, at *quorum.Hash) (c Contents, sum *uint32, err error) {
	err = view(file, func(tx *bbolt.Tx) error {
		if err := c.readBuckets(ctx, tx); err != nil {
			return err
		}
		newest, err := c.readKeys(ctx, tx, at)
		if err != nil {
			return err
		}
		if at != nil && at.Revision <= c.Revision && c.Compacted <= max(at.CompactRevision, 0) { // etcd says -1 for never
			sum, err = hashAt(ctx, tx, newest, *at)
		}
		return err
	})
	return c, sum, err
}

// readBuckets reads every bucket except the key bucket, and fills in Compacted and Members.
func (c *Contents) readBuckets(ctx context.Context, tx *bbolt.Tx) error {
	for _, name := range [][]byte{keyBucket, metaBucket, memberBucket} {
		if tx.Bucket(name) == nil {
			return fmt.Errorf("%w: it has no bucket %q", errDatabaseDamaged, name)
		}
	}
	if v := tx.Bucket(metaBucket).Get(consistentKey); len(v) != 8 {
		return fmt.Errorf("%w: it has no valid consistent_index", errDatabaseDamaged)
	}
	if v := tx.Bucket(metaBucket).Get(compactedKey); len(v) >= recordLen {
		c.Compacted = int64(binary.BigEndian.Uint64(v))
	}
	err := tx.Bucket(memberBucket).ForEach(func(k, _ []byte) error {
		var id quorum.MemberID
		if err := id.UnmarshalText(k); err != nil {
			return fmt.Errorf("%w: its member list: %w", errDatabaseDamaged, err)
		}
		c.Members = append(c.Members, id)
		return nil
	})
	if err != nil {
		return err
	}
	slices.Sort(c.Members)
	return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
		if bytes.Equal(name, keyBucket) {
			return ctx.Err()
		}
		return b.ForEach(func(_, _ []byte) error { return nil })
	})
}

// revision is a record's position in etcd's history.
type revision struct{ main, sub int64 }

// parseRecord parses a record name.
func parseRecord(k []byte) (r revision, deleted bool, err error) {
	deleted = len(k) == deletedLen
	if len(k) != recordLen && !deleted || k[8] != '_' || deleted && k[recordLen] != 't' {
		return r, false, fmt.Errorf("%w: %q is not a revision", errDatabaseDamaged, k)
	}
	return revision{int64(binary.BigEndian.Uint64(k)), int64(binary.BigEndian.Uint64(k[9:]))}, deleted, nil
}

// readRecord returns a copy of a revision's key and value. Both may be empty: a
// restore bumps the revision with such a record.
func readRecord(r revision, value []byte) (*mvccpb.KeyValue, error) {
	kv := &mvccpb.KeyValue{}
	err := proto.Unmarshal(value, kv)
	if value == nil { // bbolt mistook the record for a bucket
		err = errors.New("it has no value")
	}
	if err != nil {
		err = fmt.Errorf("%w: the record of revision %d: %w", errDatabaseDamaged, r.main, err)
	}
	return kv, err
}

// state is a key's newest record.
type state struct {
	at      revision // the newest up to the hash's revision
	deleted bool     // as of at
	gone    bool     // deleted as of the snapshot's revision
	key     string   // that has encrypted it, as of the snapshot's revision
}

// newest maps each key to its newest record.
type newest map[string]state

// readKeys reads every record of every key.
func (c *Contents) readKeys(ctx context.Context, tx *bbolt.Tx, at *quorum.Hash) (newest, error) {
	keys := newest{}
	var last revision
	err := tx.Bucket(keyBucket).ForEach(func(k, v []byte) error {
		r, deleted, err := parseRecord(k)
		if err != nil {
			return err
		}
		if c.Records++; c.Records%10_000 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if r.main < last.main || r.main == last.main && r.sub <= last.sub && c.Records > 1 {
			return fmt.Errorf("%w: revision %d after %d", errDatabaseDamaged, r.main, last.main)
		}
		last = r
		kv, err := readRecord(r, v)
		if err != nil {
			return err
		}
		s := keys[string(kv.Key)]
		if s.gone = deleted; at != nil && r.main <= at.Revision {
			s.at, s.deleted = r, deleted
		}
		s.key = EncryptionKeyOf(kv.Value)
		keys[string(kv.Key)] = s
		return nil
	})
	c.Revision = last.main
	for key, s := range keys {
		if !s.gone {
			c.Keys++
			c.Trial = c.Trial || strings.HasSuffix(key, TrialKey)
		}
		if s.key != "" && !slices.Contains(c.EncryptedWith, s.key) {
			c.EncryptedWith = append(c.EncryptedWith, s.key)
		}
	}
	slices.Sort(c.EncryptedWith)
	if err == nil && c.Records == 0 {
		err = fmt.Errorf("%w: it holds no keys", errDatabaseDamaged)
	}
	return keys, err
}

// hashAt computes etcd's HashKV: a CRC over all records up to a revision. Up to
// the compaction revision, only each live key's newest record counts. Members with
// the same data have the same hash.
func hashAt(ctx context.Context, tx *bbolt.Tx, keys newest, at quorum.Hash) (*uint32, error) {
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, _ = sum.Write(keyBucket) // never fails
	kept := map[revision]bool{}
	for _, s := range keys {
		if s.at != (revision{}) && !s.deleted && s.at.main <= at.CompactRevision {
			kept[s.at] = true
		}
	}
	records := 0
	err := tx.Bucket(keyBucket).ForEach(func(k, v []byte) error {
		if records++; records%10_000 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		r, _, err := parseRecord(k)
		if err != nil || r.main > at.Revision || r.main <= at.CompactRevision && !kept[r] {
			return err
		}
		_, _ = sum.Write(k)
		_, _ = sum.Write(v)
		return nil
	})
	if err != nil {
		return nil, err
	}
	result := sum.Sum32()
	return &result, nil
}
