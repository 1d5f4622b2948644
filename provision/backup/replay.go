package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/bbolt"
	"google.golang.org/protobuf/encoding/protowire"
)

var (
	leaseBucket          = []byte("lease")
	finishedCompactedKey = []byte("finishedCompactRev")
)

const (
	// addedLeaseTTL is the life, in seconds, of a lease that was granted after the base. A watch does not
	// report leases, and etcd never expires a key whose lease it does not know.
	addedLeaseTTL = 60
	// batchBytes bounds the memory of one transaction.
	batchBytes = 32 << 20
	// derivedPageSize is fixed so that the result does not depend on this machine.
	derivedPageSize = 4096
)

// replay computes the database of a revision. Its first pass finds the records that are still needed, and its
// second pass writes only those. The result is thus no larger than the data, however long the log is.
type replay struct {
	Target
	base    int64 // the base's revision
	compact int64 // the result has no history below this revision
	keys    map[string]*replayedKey
}

// replayedKey is what the first pass knows of a key.
type replayedKey struct {
	kept                    revision // its newest record up to the compaction, unless that is a deletion
	created, version, lease int64    // all 0 while it does not exist
}

func newReplay(base Contents, to Target) (*replay, error) {
	r := &replay{Target: to, base: max(base.Revision, base.Compacted), compact: to.Revision, keys: map[string]*replayedKey{}}
	if to.Hash != nil {
		r.compact = max(to.Hash.CompactRevision, 0) // etcd says -1 for never
	}
	switch {
	case r.compact < base.Compacted:
		return nil, fmt.Errorf("its history begins at revision %d, not at %d: %w", base.Compacted, r.compact, ErrCompacted)
	case to.Revision > r.base && to.Later == nil:
		return nil, fmt.Errorf("it ends at revision %d, before %d", r.base, to.Revision)
	}
	return r, nil
}

// write reads the snapshot in from, and writes a database without a checksum.
func (r *replay) write(ctx context.Context, from, file string) error {
	return view(from, func(base *bbolt.Tx) error {
		if err := r.each(ctx, base, r.apply); err != nil {
			return err
		}
		out, err := createDatabase(file)
		if err != nil {
			return err
		}
		err = base.ForEach(func(name []byte, b *bbolt.Bucket) error {
			if bytes.Equal(name, keyBucket) {
				return r.writeKeys(ctx, base, out)
			}
			if err := out.begin(name); err != nil {
				return err
			}
			return b.ForEach(out.put)
		})
		if err == nil {
			err = r.writeLeases(out)
		}
		if err == nil {
			err = r.writeCompaction(out)
		}
		return errors.Join(err, out.close())
	})
}

// each visits the records up to the target: those of the base, then the later ones. Every revision has a
// record, so a missing number is a gap.
func (r *replay) each(ctx context.Context, base *bbolt.Tx, visit func(Record, keyHeader) error) error {
	records := 0
	decode := func(rec Record) error {
		if records++; records%10_000 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if rec.Revision > r.Revision {
			return nil
		}
		h, err := rec.header()
		if err != nil {
			return fmt.Errorf("the record of revision %d: %w", rec.Revision, err)
		}
		return visit(rec, h)
	}
	if err := visitRecords(base, 0, decode); err != nil || r.Revision <= r.base {
		return err
	}
	last := revision{r.base, -1}
	err := r.Later(func(rec Record) error {
		at := revision{rec.Revision, rec.Sub}
		follows := at == revision{last.main + 1, 0} || at == revision{last.main, last.sub + 1} && at.main > r.base
		if !follows {
			return fmt.Errorf("the changes have a gap: revision %d follows %d", at.main, last.main)
		}
		last = at
		return decode(rec)
	})
	if err == nil && last.main < r.Revision {
		err = fmt.Errorf("the changes end at revision %d, before %d", last.main, r.Revision)
	}
	return err
}

// apply is the first pass. A later record must fit its key, as etcd counts the versions of each.
func (r *replay) apply(rec Record, h keyHeader) error {
	k := r.keys[string(h.key)]
	if k == nil {
		k = &replayedKey{}
		r.keys[string(h.key)] = k
	}
	if rec.Revision > r.base && !k.accepts(rec, h) {
		return fmt.Errorf("revision %d does not fit the earlier state of %q: the changes belong to another history", rec.Revision, h.key)
	}
	k.created, k.version, k.lease = h.created, h.version, h.lease
	switch {
	case rec.Revision > r.compact:
	case rec.Deleted:
		delete(r.keys, string(h.key))
	default:
		k.kept = revision{rec.Revision, rec.Sub}
	}
	return nil
}

func (k *replayedKey) accepts(rec Record, h keyHeader) bool {
	switch {
	case rec.Deleted:
		return k.version > 0
	case h.modified != rec.Revision || h.version != k.version+1:
		return false
	case k.version == 0:
		return h.created == rec.Revision
	}
	return h.created == k.created
}

// writeKeys is the second pass. As etcd does, it keeps deletions at the compacted revision: etcdutl takes
// the snapshot's revision from its last record.
func (r *replay) writeKeys(ctx context.Context, base *bbolt.Tx, out *newDatabase) error {
	if err := out.begin(keyBucket); err != nil {
		return err
	}
	return r.each(ctx, base, func(rec Record, h keyHeader) error {
		k := r.keys[string(h.key)]
		needed := rec.Revision >= r.compact || k != nil && k.kept == revision{rec.Revision, rec.Sub}
		if !needed {
			return nil
		}
		return out.put(rec.name(), rec.Data)
	})
}

// writeLeases adds the leases that keys have and the base lacks.
func (r *replay) writeLeases(out *newDatabase) error {
	if err := out.begin(leaseBucket); err != nil {
		return err
	}
	used := map[int64]bool{}
	for _, k := range r.keys {
		used[k.lease] = true
	}
	for _, id := range slices.Sorted(maps.Keys(used)) {
		name := binary.BigEndian.AppendUint64(nil, uint64(id))
		if id == 0 || out.bucket.Get(name) != nil {
			continue
		}
		// A leasepb.Lease: ID is field 1, and TTL is field 2.
		lease := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(id))
		lease = protowire.AppendVarint(protowire.AppendTag(lease, 2, protowire.VarintType), addedLeaseTTL)
		if err := out.put(name, lease); err != nil {
			return err
		}
	}
	return nil
}

func (r *replay) writeCompaction(out *newDatabase) error {
	if err := out.begin(metaBucket); err != nil || r.compact == 0 {
		return err
	}
	at := Record{Revision: r.compact}.name()
	if err := out.put(compactedKey, at); err != nil {
		return err
	}
	return out.put(finishedCompactedKey, at)
}

// newDatabase is a database that is being filled. Each transaction changes only one bucket, because bbolt
// lays out several in a random order.
type newDatabase struct {
	db      *bbolt.DB
	tx      *bbolt.Tx // nil between transactions
	name    []byte
	bucket  *bbolt.Bucket
	pending int   // bytes in tx
	size    int64 // of the pages in use
}

func createDatabase(file string) (*newDatabase, error) {
	db, err := bbolt.Open(file, 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true, PageSize: derivedPageSize})
	return &newDatabase{db: db}, localError(filepath.Dir(file), err)
}

// begin commits what was put, and goes on in the named bucket.
func (d *newDatabase) begin(name []byte) (err error) {
	if err := d.commit(); err != nil {
		return err
	}
	if d.tx, err = d.db.Begin(true); err != nil {
		return err
	}
	d.name = name
	if d.bucket, err = d.tx.CreateBucketIfNotExists(name); err == nil {
		d.bucket.FillPercent = 0.9 // as etcd fills the pages of its keys
	}
	return err
}

func (d *newDatabase) put(key, value []byte) error {
	if d.pending > batchBytes {
		if err := d.begin(d.name); err != nil {
			return err
		}
	}
	d.pending += len(key) + len(value)
	return d.bucket.Put(key, append([]byte{}, value...))
}

func (d *newDatabase) commit() error {
	if d.tx == nil {
		return nil
	}
	tx := d.tx
	d.tx, d.pending = nil, 0
	return localError(filepath.Dir(d.db.Path()), tx.Commit())
}

// close cuts off the space that bbolt has reserved.
func (d *newDatabase) close() error {
	file := d.db.Path()
	err := d.commit()
	if err == nil {
		err = d.db.View(func(tx *bbolt.Tx) error {
			d.size = tx.Size()
			return nil
		})
	}
	if err = errors.Join(err, d.db.Close()); err != nil {
		return err
	}
	return os.Truncate(file, d.size)
}
