package etcd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// SnapshotInfo describes a snapshot whose trailer was verified.
type SnapshotInfo struct {
	Size   int64  `json:"size"`   // in bytes, trailer included
	SHA256 string `json:"sha256"` // of the database, as the trailer says
}

// SnapshotStream is a snapshot being downloaded. Reaching io.EOF does not prove it intact:
// use VerifySnapshot. The caller closes it.
type SnapshotStream struct {
	io.ReadCloser
	Host    string
	Member  quorum.MemberID
	Cluster quorum.MemberID
	Size    int64 // of the database when it was asked for, in bytes; it may have grown
	Leader  bool
	Version string // of the member

	ctx    context.Context
	cancel context.CancelCauseFunc
	idle   *time.Timer
}

// Snapshot streams a snapshot from the member on an inventory host; quorum.SnapshotSources picks
// the host. It works without quorum. It fails when no data arrives for snapshotIdle, or
// when ctx ends.
func (m *Members) Snapshot(ctx context.Context, host string) (*SnapshotStream, error) {
	i := slices.IndexFunc(m.targets, func(t Target) bool { return t.Name == host })
	if i < 0 {
		return nil, fmt.Errorf("%s: snapshot: not a master in the inventory", host)
	}
	finding, found := timing.WithTimeout(ctx, observeBudget, timing.SurveyTrips)
	defer found()
	view := quorum.View{Host: host}
	c, status := m.find(finding, m.targets[i], &view)
	if c == nil {
		return nil, fmt.Errorf("%s: snapshot: %s", host, quorum.OwnFailure(&view))
	}
	if status.Learner {
		return nil, fmt.Errorf("%s: snapshot: it is a learner, and may lack what the others have", host)
	}
	s := &SnapshotStream{
		Host: host, Member: status.MemberID, Cluster: status.ClusterID, Size: status.DBSize,
		Leader: status.Leader == status.MemberID, Version: status.Version,
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	context.AfterFunc(s.ctx, c.hold())
	s.idle = time.AfterFunc(snapshotIdle, func() { s.cancel(fmt.Errorf("no data received for %s", snapshotIdle)) })
	r, err := c.maint.SnapshotWithVersion(s.ctx)
	if err != nil {
		defer s.end()
		return nil, fmt.Errorf("%s: snapshot: %w", host, s.cause(err))
	}
	s.ReadCloser = r.Snapshot
	return s, nil
}

// Read resets the idle timer whenever data arrives.
func (s *SnapshotStream) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if n > 0 {
		s.idle.Reset(snapshotIdle)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = s.cause(err)
	}
	return n, err
}

// Close aborts or finishes the stream.
func (s *SnapshotStream) Close() error {
	s.end()
	return s.ReadCloser.Close()
}

func (s *SnapshotStream) end() {
	s.idle.Stop()
	s.cancel(nil)
}

// cause returns why the stream was cancelled, which gRPC does not report, or else err.
func (s *SnapshotStream) cause(err error) error { return cmp.Or(context.Cause(s.ctx), err) }

// snapshotIdle is how long a snapshot may stall. There is no total limit, because a large
// one takes minutes.
const snapshotIdle = 30 * time.Second

// boltMagic opens both meta pages of the database, 16 bytes into the page.
const boltMagic = 0xED0CDAED

// VerifySnapshot checks that a snapshot is a database followed by its SHA-256, and returns
// ErrCorruptSnapshot otherwise. "etcdutl snapshot status" is not enough: it passes
// truncated and bit-flipped files.
func VerifySnapshot(r io.Reader) (SnapshotInfo, error) {
	sum := sha256.New()
	var size int64
	var head, tail []byte
	buf := make([]byte, 256<<10)
	for {
		n, err := r.Read(buf)
		size += int64(n)
		if need := 20 - len(head); need > 0 {
			head = append(head, buf[:min(need, n)]...)
		}
		tail = append(tail, buf[:n]...)
		if over := len(tail) - sha256.Size; over > 0 {
			sum.Write(tail[:over])
			tail = append(tail[:0], tail[over:]...)
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return SnapshotInfo{Size: size}, fmt.Errorf("read snapshot: %w", err)
		}
	}
	info := SnapshotInfo{Size: size, SHA256: hex.EncodeToString(tail)}
	switch {
	case size <= sha256.Size:
		return info, fmt.Errorf("%w: %d bytes hold no database", ErrCorruptSnapshot, size)
	case size%512 != sha256.Size:
		return info, fmt.Errorf("%w: %d bytes are not whole pages and a SHA-256", ErrCorruptSnapshot, size)
	case len(head) < 20 || binary.LittleEndian.Uint32(head[16:]) != boltMagic:
		return info, fmt.Errorf("%w: it does not begin like an etcd database", ErrCorruptSnapshot)
	case !bytes.Equal(sum.Sum(nil), tail):
		return info, fmt.Errorf("%w: its SHA-256 is %x, its trailer says %x", ErrCorruptSnapshot, sum.Sum(nil), tail)
	}
	return info, nil
}

// ErrCorruptSnapshot means that a snapshot's SHA-256 trailer does not match.
var ErrCorruptSnapshot = errors.New("snapshot is damaged")
