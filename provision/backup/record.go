package backup

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Record is one put or deletion, as etcd's database stores it.
type Record struct {
	Revision int64
	Sub      int64 // its position within the revision
	Deleted  bool
	// Data is an encoded mvccpb.KeyValue. That of a deletion has only the key.
	Data []byte
}

// Source calls visit for records in the order of their revisions. A record's Data is valid only during the call.
type Source func(visit func(Record) error) error

// VisitRecords visits a snapshot's records from a revision on. Only revisions above its compaction are complete.
func VisitRecords(file string, from int64, visit func(Record) error) error {
	return view(file, func(tx *bbolt.Tx) error { return visitRecords(tx, from, visit) })
}

func visitRecords(tx *bbolt.Tx, from int64, visit func(Record) error) error {
	keys := tx.Bucket(keyBucket)
	if keys == nil {
		return fmt.Errorf("%w: it has no bucket %q", errDatabaseDamaged, keyBucket)
	}
	cursor := keys.Cursor()
	for k, v := cursor.Seek(Record{Revision: from}.name()); k != nil; k, v = cursor.Next() {
		at, deleted, err := parseRecord(k)
		if err != nil {
			return err
		}
		if err := visit(Record{at.main, at.sub, deleted, v}); err != nil {
			return err
		}
	}
	return nil
}

// name is the inverse of parseRecord.
func (r Record) name() []byte {
	name := binary.BigEndian.AppendUint64(make([]byte, 0, deletedLen), uint64(r.Revision))
	name = binary.BigEndian.AppendUint64(append(name, '_'), uint64(r.Sub))
	if r.Deleted {
		name = append(name, 't')
	}
	return name
}

// keyHeader is a KeyValue without its value.
type keyHeader struct {
	key                               []byte
	created, modified, version, lease int64
}

// header decodes the record without copying its value, which a replay of millions of records would notice.
func (r Record) header() (h keyHeader, err error) {
	numbers := [...]*int64{2: &h.created, 3: &h.modified, 4: &h.version, 6: &h.lease} // by field number
	for data := r.Data; len(data) > 0; {
		field, kind, length := protowire.ConsumeField(data)
		if length < 0 {
			return h, errors.New("it is not a KeyValue")
		}
		_, _, tag := protowire.ConsumeTag(data)
		switch {
		case field == 1 && kind == protowire.BytesType:
			h.key, _ = protowire.ConsumeBytes(data[tag:])
		case kind == protowire.VarintType && int(field) < len(numbers) && numbers[field] != nil:
			n, _ := protowire.ConsumeVarint(data[tag:])
			*numbers[field] = int64(n)
		}
		data = data[length:]
	}
	return h, nil
}

// KeyValue decodes a copy of the record's key and value.
func (r Record) KeyValue() (*mvccpb.KeyValue, error) {
	return readRecord(revision{r.Revision, r.Sub}, r.Data)
}
