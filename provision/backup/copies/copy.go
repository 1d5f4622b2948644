package copies

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/parallel"
)

// Copy is a backup at a remote location.
type Copy struct {
	Place    *Place
	Dir      string // CLUSTER/NAME, relative to the location
	Manifest backup.Manifest
	Err      error // why the manifest cannot be trusted; nil when it can
	// Incomplete says which file is missing or has the wrong size. A sealed copy's receipt stands in for a lost
	// manifest, so such a copy is incomplete, and has no Err.
	Incomplete error

	sizes       map[string]int64
	manifest    []byte   // as it lies there
	manifestErr error    // Err, before the receipt stood in
	upload      string   // "" for a plain snapshot
	receipt     *receipt // nil for a plain snapshot, or if it is lost
}

// Entry is the copy as backup.Decide takes it.
func (c Copy) Entry() backup.Entry {
	return backup.Entry{Path: c.Dir, Manifest: c.Manifest, Verified: c.Manifest.Time, Err: c.Err, Incomplete: c.Incomplete}
}

// snapshotFile is the name of the file that holds the snapshot.
func (c Copy) snapshotFile() string {
	if c.upload == "" {
		return backup.SnapshotFile
	}
	return sealedFile(c.upload)
}

// isLeftover reports whether nothing says whose copy it is: its upload is running or was interrupted.
func (c Copy) isLeftover() bool { return errors.Is(c.Err, fs.ErrNotExist) }

// maxRecordBytes bounds a manifest and a receipt.
const maxRecordBytes = 1 << 20

// readRecord reads the manifest or a receipt. A missing file is a fault of the copy, and not an error.
func (c Copy) readRecord(ctx context.Context, file string) (data []byte, fault, err error) {
	err = fs.ErrNotExist
	if _, listed := c.sizes[file]; listed {
		data, err = c.Place.readAtMost(ctx, path.Join(c.Dir, file), maxRecordBytes)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fs.ErrNotExist, nil
	}
	return data, nil, err
}

// look lists one directory, and describes the copy in it.
func (p *Place) look(ctx context.Context, dir string) (Copy, error) {
	sizes, err := p.sizes(ctx, dir)
	if err != nil {
		return Copy{}, err
	}
	return p.describe(ctx, dir, sizes)
}

// describe reads a copy's manifest and receipt, and compares them with the sizes of its files.
func (p *Place) describe(ctx context.Context, dir string, sizes map[string]int64) (c Copy, err error) {
	c = Copy{Place: p, Dir: dir, sizes: sizes, upload: highestUpload(sizes, receiptName)}
	if _, plain := sizes[backup.SnapshotFile]; !plain {
		c.upload = cmp.Or(c.upload, highestUpload(sizes, sealedName))
	} else if p.onHost {
		c.upload = ""
	}
	if c.manifest, c.manifestErr, err = c.readRecord(ctx, backup.ManifestFile); err != nil {
		return Copy{}, err
	}
	if c.manifestErr == nil {
		c.Manifest, _, c.manifestErr = backup.ReadManifest(bytes.NewReader(c.manifest), path.Base(dir))
	}
	c.Err = c.manifestErr
	if c.upload != "" {
		return c.withReceipt(ctx)
	}
	if c.Err == nil {
		c.Incomplete = c.Manifest.CheckSizes(sizes)
	}
	return c, nil
}

// withReceipt completes the description of a sealed copy.
func (c Copy) withReceipt(ctx context.Context) (Copy, error) {
	file := receiptFile(c.upload)
	data, fault, err := c.readRecord(ctx, file)
	if err != nil {
		return Copy{}, err
	}
	if fault == nil {
		c.receipt, fault = parseReceipt(data)
	}
	switch {
	case fault != nil:
		c.Incomplete = fmt.Errorf("%s: %w", file, fault)
	case c.Err != nil && backup.Name(c.receipt.Of.Time) == path.Base(c.Dir):
		c.Incomplete = fmt.Errorf("%s: %w", backup.ManifestFile, c.Err)
		c.Manifest, c.Err = c.receipt.Of, nil
	case c.receipt.Of.Digest != c.Manifest.Digest:
		c.Incomplete = fmt.Errorf("%s belongs to another backup", file)
	default:
		c.Incomplete = c.checkSealedSizes()
	}
	return c, nil
}

func (c Copy) checkSealedSizes() error {
	switch size, there := c.sizes[c.snapshotFile()]; {
	case !there:
		return fmt.Errorf("%s is missing", c.snapshotFile())
	case size != c.receipt.Bytes:
		return fmt.Errorf("%s has %d bytes instead of %d", c.snapshotFile(), size, c.receipt.Bytes)
	}
	unsealed := maps.Clone(c.sizes)
	unsealed[backup.SnapshotFile] = c.Manifest.Snapshot.Bytes
	return c.Manifest.CheckSizes(unsealed)
}

// List returns a cluster's copies, newest first. It downloads only their manifests and receipts.
// It skips directories with neither: their upload is running or was interrupted.
func (p *Place) List(ctx context.Context, cluster string) ([]Copy, error) {
	all, err := p.list(ctx, cluster)
	if err != nil {
		return nil, p.failed("list", err)
	}
	return slices.DeleteFunc(all, Copy.isLeftover), nil
}

func (p *Place) list(ctx context.Context, cluster string) (all []Copy, err error) {
	err = p.line.promptly(ctx, 0, func(ctx context.Context) error {
		found, err := p.files.backups(ctx, cluster)
		if err != nil {
			return err
		}
		names := slices.Sorted(maps.Keys(found))
		slices.Reverse(names)
		all, err = parallel.Try(requestsAtOnce, names, func(name string) (Copy, error) {
			c, err := p.describe(ctx, path.Join(cluster, name), found[name])
			if errors.Is(c.Incomplete, fs.ErrNotExist) { // it may have been replaced or pruned since the listing
				return p.look(ctx, c.Dir)
			}
			return c, err
		})
		return err
	})
	return all, err
}

// Backups is List for callers that need only the manifests.
func (p *Place) Backups(ctx context.Context, cluster string) (all []backup.Entry, _ error) {
	found, err := p.List(ctx, cluster)
	for _, c := range found {
		all = append(all, c.Entry())
	}
	return all, err
}

// Check reads the whole copy and compares it with its manifest and its receipt. It needs no identity.
func (c Copy) Check(ctx context.Context) error {
	if fault := cmp.Or(c.Err, c.Incomplete); fault != nil {
		return c.Place.failed("read "+c.Dir, &damageError{fault})
	}
	for _, file := range c.Manifest.Parts() {
		check := func(r io.Reader) error { return c.Manifest.Check(ctx, file, r) }
		if file == backup.SnapshotFile && c.receipt != nil {
			file, check = c.snapshotFile(), c.receipt.check
		}
		if err := c.Place.check(ctx, path.Join(c.Dir, file), check); err != nil {
			return c.Place.failed("read "+path.Join(c.Dir, file), err)
		}
	}
	return nil
}

// check passes a file to verify. If the file is missing, or verify fails although the transfer has not, that is damage.
func (p *Place) check(ctx context.Context, file string, verify func(io.Reader) error) error {
	return p.line.patiently(ctx, func(ctx context.Context) error {
		r, err := p.files.open(ctx, file)
		if errors.Is(err, fs.ErrNotExist) {
			return &damageError{err}
		}
		if err != nil {
			return err
		}
		defer r.Close()
		transfer := p.line.reader(ctx, r)
		if err := verify(transfer); err != nil {
			return cmp.Or[error](transfer.err, &damageError{err})
		}
		return nil
	})
}

// Remove deletes the copy.
func (c Copy) Remove(ctx context.Context) error {
	if c.Err != nil {
		return c.Place.failed("remove", c.Err)
	}
	return c.remove(ctx)
}

func (c Copy) remove(ctx context.Context) error {
	files := inOrderOfRemoval(slices.Collect(maps.Keys(c.sizes)))
	err := c.Place.line.patiently(ctx, func(ctx context.Context) error { return c.Place.files.remove(ctx, c.Dir, files) })
	if err != nil {
		return c.Place.failed("remove", err)
	}
	return nil
}

// RemoveLeftovers deletes the sealed snapshots that interrupted uploads have left, of the backups before a name.
func (p *Place) RemoveLeftovers(ctx context.Context, cluster, before string) error {
	all, err := p.list(ctx, cluster)
	if err != nil {
		return p.failed("list", err)
	}
	for _, c := range all {
		if c.isLeftover() && c.upload != "" && path.Base(c.Dir) < before {
			err = errors.Join(err, c.remove(ctx))
		}
	}
	return err
}

// damageError means that a copy differs from its manifest.
type damageError struct{ error }

func (e *damageError) Unwrap() error { return e.error }

// IsDamage reports whether a copy is damaged, as opposed to unreachable.
func IsDamage(err error) bool {
	return errors.As(err, new(*damageError)) || errors.As(err, new(*backup.DamagedError))
}
