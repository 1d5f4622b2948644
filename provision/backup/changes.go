package backup

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/bbolt"
)

// Change is one write to etcd, or one deletion.
type Change struct {
	Revision int64
	Key      string
	Value    []byte // nil for a deletion
	Deleted  bool
	Time     time.Time // when a master saw it; zero in a snapshot, because etcd keeps no times
}

// Changes visits the records of a snapshot in the order of their revisions. Up to the revision
// Contents.Compacted, these are only the newest of each key. Run Verify first.
func Changes(ctx context.Context, file string, visit func(Change) error) error {
	return view(file, func(tx *bbolt.Tx) error {
		keys := tx.Bucket(keyBucket)
		if keys == nil {
			return fmt.Errorf("%w: it has no bucket %q", errDatabaseDamaged, keyBucket)
		}
		return keys.ForEach(func(k, v []byte) error {
			r, deleted, err := parseRecord(k)
			if err != nil {
				return err
			}
			kv, err := readRecord(r, v)
			if err != nil {
				return err
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			return visit(Change{Revision: r.main, Key: string(kv.Key), Value: kv.Value, Deleted: deleted})
		})
	})
}
