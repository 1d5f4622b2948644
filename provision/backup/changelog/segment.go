// Package changelog records every change of etcd on a master, sends the record to other locations, and
// reads it back. A full backup and the log after it give the state of any later revision.
//
// All masters record the same revisions, each from its own member. They need no lock or leader, and fill
// each other's gaps.
package changelog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/ha-install/ha-install/provision/backup"
)

// Revision is one transaction of etcd.
type Revision struct {
	Number int64
	// Seen is when a master received it, to the millisecond. etcd itself keeps no times.
	Seen time.Time
	// Late means that the master was catching up, so the revision may be much older than Seen.
	Late    bool
	Records []backup.Record
}

// digest identifies the revision's contents, whichever master has recorded it.
func (r Revision) digest() string {
	sum := sha256.Sum256(appendRecords(binary.AppendVarint(nil, r.Number), r.Records))
	return hex.EncodeToString(sum[:16])
}

// A segment holds consecutive revisions. Numbers are big-endian.
//
//	6 bytes   "HAILOG"
//	2 bytes   the format's version
//	4 bytes   the length of the header
//	4 bytes   the length of the body
//	          the header, in JSON
//	          the body, compressed with zstd
//	32 bytes  the SHA-256 of all the above
//
// For each revision, the body has Seen in Unix milliseconds, Late, and the number of records. For each
// record, it then has Deleted, the length of Data, and Data. All but Data are unsigned varints.
const (
	magic         = "HAILOG"
	formatVersion = 1
	prefixLen     = len(magic) + 2 + 4 + 4
	// maxBody bounds the memory for one segment. A recorder ends a segment at segmentBytes, but cannot split a revision.
	maxBody = 1 << 30
)

type header struct {
	History History `json:"history"`
	First   int64   `json:"first"`
	Last    int64   `json:"last"`
	// Previous is the digest of the revision before First. It is empty if the master has not seen that one.
	Previous   string `json:"previous,omitempty"`
	Kubernetes string `json:"kubernetes,omitempty"` // the version of the master's API server
}

type segment struct {
	header
	body []byte // compressed
}

// errDamaged means that a file of the log is not as it was written.
var errDamaged = errors.New("it is damaged")

var (
	compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	})
	decompressor = sync.OnceValues(func() (*zstd.Decoder, error) { return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxBody)) })
)

// encodeSegment fills in the header's range.
func encodeSegment(h header, revisions []Revision) ([]byte, error) {
	h.First, h.Last = revisions[0].Number, revisions[len(revisions)-1].Number
	var body []byte
	for _, r := range revisions {
		body = binary.AppendUvarint(body, uint64(r.Seen.UnixMilli()))
		body = appendRecords(appendFlag(body, r.Late), r.Records)
	}
	return frame(h, body)
}

func frame(h header, body []byte) ([]byte, error) {
	head, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	z, err := compressor()
	if err != nil {
		return nil, err
	}
	body = z.EncodeAll(body, nil)
	out := binary.BigEndian.AppendUint16([]byte(magic), formatVersion)
	out = binary.BigEndian.AppendUint32(out, uint32(len(head)))
	out = binary.BigEndian.AppendUint32(out, uint32(len(body)))
	out = append(append(out, head...), body...)
	sum := sha256.Sum256(out)
	return append(out, sum[:]...), nil
}

func appendRecords(out []byte, records []backup.Record) []byte {
	out = binary.AppendUvarint(out, uint64(len(records)))
	for _, r := range records {
		out = binary.AppendUvarint(appendFlag(out, r.Deleted), uint64(len(r.Data)))
		out = append(out, r.Data...)
	}
	return out
}

func appendFlag(out []byte, set bool) []byte {
	if set {
		return append(out, 1)
	}
	return append(out, 0)
}

// cutSegment checks the segment with which data begins, and returns the bytes after it.
func cutSegment(data []byte) (s segment, rest []byte, err error) {
	if len(data) < prefixLen || !bytes.HasPrefix(data, []byte(magic)) {
		return s, nil, fmt.Errorf("%w: a segment does not begin with %s", errDamaged, magic)
	}
	numbers := data[len(magic):]
	if version := binary.BigEndian.Uint16(numbers); version != formatVersion {
		return s, nil, fmt.Errorf("%w, or from a newer ha-install: its format is version %d, not %d", errDamaged, version, formatVersion)
	}
	bodyAt := int64(prefixLen) + int64(binary.BigEndian.Uint32(numbers[2:]))
	sumAt := bodyAt + int64(binary.BigEndian.Uint32(numbers[6:]))
	if sumAt+sha256.Size > int64(len(data)) {
		return s, nil, fmt.Errorf("%w: its end is missing", errDamaged)
	}
	if sum := sha256.Sum256(data[:sumAt]); !bytes.HasPrefix(data[sumAt:], sum[:]) {
		return s, nil, fmt.Errorf("%w: the SHA-256 of a segment does not match", errDamaged)
	}
	if err := json.Unmarshal(data[prefixLen:bodyAt], &s.header); err != nil {
		return s, nil, fmt.Errorf("%w: a segment's header: %w", errDamaged, err)
	}
	s.body = data[bodyAt:sumAt]
	return s, data[sumAt+sha256.Size:], nil
}

// revisions unpacks the body.
func (s segment) revisions() ([]Revision, error) {
	z, err := decompressor()
	if err != nil {
		return nil, err
	}
	plain, err := z.DecodeAll(s.body, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	in := &bodyReader{rest: plain}
	var all []Revision
	for len(in.rest) > 0 && !in.bad {
		all = append(all, in.revision(s.First+int64(len(all))))
	}
	if in.bad || int64(len(all)) != s.Last-s.First+1 {
		return nil, fmt.Errorf("%w: a segment does not hold revisions %d to %d", errDamaged, s.First, s.Last)
	}
	return all, nil
}

// bodyReader parses a body. After its first error, it returns zeros.
type bodyReader struct {
	rest []byte
	bad  bool
}

func (b *bodyReader) revision(number int64) Revision {
	r := Revision{Number: number}
	r.Seen = time.UnixMilli(int64(b.number(1 << 62))).UTC()
	r.Late = b.number(1) == 1
	for sub := range b.number(uint64(len(b.rest))) {
		deleted := b.number(1) == 1
		size := b.number(maxBody)
		if b.bad = b.bad || size > uint64(len(b.rest)); b.bad {
			break
		}
		r.Records = append(r.Records, backup.Record{Revision: number, Sub: int64(sub), Deleted: deleted, Data: b.rest[:size:size]})
		b.rest = b.rest[size:]
	}
	b.bad = b.bad || len(r.Records) == 0
	return r
}

func (b *bodyReader) number(limit uint64) uint64 {
	n, length := binary.Uvarint(b.rest)
	if b.bad = b.bad || length <= 0 || n > limit; b.bad {
		return 0
	}
	b.rest = b.rest[length:]
	return n
}
