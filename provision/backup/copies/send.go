package copies

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
)

// ErrNameTaken means that a location has a different backup from the same second.
var ErrNameTaken = errors.New("holds another backup; nothing was overwritten")

// errUnsealed keeps a cluster's objects from leaving it in plain text.
var errUnsealed = errors.New("nothing was sent, because the backup has no recipient to be encrypted for\n" +
	"run: ha-install apply INVENTORY, which gives the cluster its age identity; or list a public key in spec.backup.recipients")

// upload is a backup on its way to a location.
type upload struct {
	from, dir string // on this machine, and there
	digest    string
	bytes     int64  // before compression
	parts     []part // the snapshot first, and the manifest last
	// checkVacant fails if dir holds another backup by now.
	checkVacant func(context.Context) error
	// readBack verifies a part that was sent to a directory.
	readBack func(ctx context.Context, dir string, p part) error
}

// part is one file of an upload.
type part struct {
	name  string
	write func(io.Writer) error
	check func(io.Reader) error // compares with the last write
}

// pipe streams the part to take.
func (p part) pipe(take func(io.Reader) error) error {
	r, w := io.Pipe()
	written := make(chan error)
	go func() {
		err := p.write(w)
		w.CloseWithError(err)
		written <- err
	}()
	err := take(r)
	r.Close()
	return cmp.Or(err, <-written)
}

// smallPart is a part that fits into memory.
func smallPart(name string, content func() ([]byte, error)) part {
	var sent []byte
	write := func(w io.Writer) (err error) {
		if sent, err = content(); err == nil {
			_, err = w.Write(sent)
		}
		return err
	}
	return part{name: name, write: write, check: func(r io.Reader) error {
		got, err := io.ReadAll(io.LimitReader(r, int64(len(sent))+1))
		if err == nil && !bytes.Equal(got, sent) {
			err = errors.New("it has other bytes")
		}
		return err
	}}
}

// localPart is a file of a local backup. Writing verifies it, because a sealed copy cannot be compared with the manifest.
func localPart(ctx context.Context, e backup.Entry, name string) part {
	check := func(r io.Reader) error { return e.Manifest.Check(ctx, name, r) }
	return part{name: name, check: check, write: func(w io.Writer) error {
		f, err := os.Open(filepath.Join(e.Path, name))
		if err != nil {
			return err
		}
		defer f.Close()
		if err := check(io.TeeReader(f, w)); err != nil {
			return fmt.Errorf("the original %s: %w", f.Name(), err)
		}
		return nil
	}}
}

// Send uploads an intact local backup and reads it back. Outside the cluster it needs a seal. If an intact copy exists,
// Send only verifies it and returns true. It replaces an incomplete or damaged copy, but never another backup.
func (p *Place) Send(ctx context.Context, e backup.Entry, seal backup.Seal) (there bool, err error) {
	dir := path.Join(e.Manifest.Cluster, e.Name())
	before, there, err := p.holds(ctx, dir, e.Manifest)
	if err != nil {
		return false, p.failed("send", err)
	}
	if there {
		p.removeSuperseded(ctx, before)
		return true, nil
	}
	if !p.onHost && seal.None() {
		return false, p.failed("send", errUnsealed)
	}
	err = p.line.patiently(ctx, func(ctx context.Context) error { return p.files.send(ctx, p.newUpload(ctx, e, seal, before)) })
	if err == nil {
		err = p.settle(ctx, dir, e.Manifest)
	}
	if err == nil {
		return false, nil
	}
	if errors.Is(err, errSilent) {
		return false, p.failed("send", err)
	}
	// A sender that finishes removes the other uploads of that name.
	after, there, again := p.holds(ctx, dir, e.Manifest)
	if there {
		p.removeSuperseded(ctx, after)
		return true, nil
	}
	if errors.Is(again, ErrNameTaken) {
		err = again
	}
	return false, p.failed("send", err)
}

func (p *Place) newUpload(ctx context.Context, e backup.Entry, seal backup.Seal, replaced Copy) upload {
	m := e.Manifest
	u := upload{from: e.Path, dir: replaced.Dir, digest: m.Digest, bytes: m.Bytes()}
	u.parts = []part{localPart(ctx, e, backup.SnapshotFile)}
	if m.Keys != nil {
		u.parts = append(u.parts, localPart(ctx, e, backup.KeysFile))
	}
	if !p.onHost {
		snapshot, itsReceipt := sealedParts(u.parts[0], m, seal, nextUpload(replaced.sizes))
		u.parts[0] = snapshot
		u.parts = append(u.parts, itsReceipt)
	}
	u.parts = append(u.parts, localPart(ctx, e, backup.ManifestFile))
	u.checkVacant = func(ctx context.Context) error {
		_, err := p.lookFor(ctx, u.dir, m)
		return err
	}
	u.readBack = func(ctx context.Context, dir string, sent part) error {
		err := p.check(ctx, path.Join(dir, sent.name), sent.check)
		if IsDamage(err) {
			return fmt.Errorf("%s differs from the original when read back: %w", sent.name, err)
		}
		return err
	}
	return u
}

// holds reports whether dir has an intact copy of a backup. Another backup there is an error.
func (p *Place) holds(ctx context.Context, dir string, m backup.Manifest) (c Copy, intact bool, err error) {
	if c, err = p.lookFor(ctx, dir, m); err != nil {
		return c, false, err
	}
	if err = c.Check(ctx); IsDamage(err) {
		return c, false, nil
	}
	return c, err == nil, err
}

// lookFor is look, but fails with ErrNameTaken if dir holds any backup other than m.
func (p *Place) lookFor(ctx context.Context, dir string, m backup.Manifest) (Copy, error) {
	c, err := p.look(ctx, dir)
	if err != nil {
		return c, err
	}
	other, err := c.isOtherThan(ctx, m)
	if other {
		err = fmt.Errorf("%s %w", dir, ErrNameTaken)
	}
	return c, err
}

// isOtherThan goes by the manifest or the receipt. If both are lost, it goes by what can still be read.
func (c Copy) isOtherThan(ctx context.Context, m backup.Manifest) (other bool, err error) {
	if c.Err == nil {
		return c.Manifest.Digest != m.Digest, nil
	}
	if c.receipt != nil {
		return c.receipt.Of.Digest != m.Digest, nil
	}
	if d := c.Manifest.Digest; d != "" && d != m.Digest && c.Manifest.Snapshot.SHA256 != m.Snapshot.SHA256 {
		return true, nil
	}
	if _, plain := c.sizes[backup.SnapshotFile]; !plain {
		return false, nil
	}
	err = c.Place.check(ctx, path.Join(c.Dir, backup.SnapshotFile), func(r io.Reader) error {
		info, err := etcd.VerifySnapshot(r)
		other = err == nil && info.SHA256 != m.Snapshot.SHA256
		return err
	})
	if IsDamage(err) {
		return false, nil
	}
	return other, err
}

// settle confirms that an upload has left a complete copy, whatever other senders did meanwhile.
func (p *Place) settle(ctx context.Context, dir string, m backup.Manifest) error {
	c, err := p.lookFor(ctx, dir, m)
	if err != nil {
		return err
	}
	if fault := cmp.Or(c.Err, c.Incomplete); fault != nil {
		return fmt.Errorf("%s is incomplete after its upload: %w", dir, fault)
	}
	p.removeSuperseded(ctx, c)
	return nil
}

// removeSuperseded deletes the snapshots that a complete sealed copy has replaced.
// It ignores errors: the credentials need not allow deleting, and pruning takes these files along.
func (p *Place) removeSuperseded(ctx context.Context, c Copy) {
	for file := range c.sizes {
		upload := uploadOf(file, sealedName, receiptName)
		if (upload != "" || file == backup.SnapshotFile) && upload < c.upload {
			_ = p.RemoveFile(ctx, path.Join(c.Dir, file))
		}
	}
}
