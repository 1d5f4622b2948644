package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
)

// Fetch downloads a copy into the cluster's store under directory, and opens it with want.Openers. It appears
// there once it passes verification. An existing local backup is only verified.
// A damaged snapshot or key archive is a *backup.DamagedError, and a lack of the identity is ErrNoIdentity.
func (p *Place) Fetch(ctx context.Context, dir, directory string, want backup.Expected) (backup.Report, error) {
	c, err := p.look(ctx, dir)
	if err == nil && c.manifestErr != nil {
		err = fmt.Errorf("%s: %w", backup.ManifestFile, c.manifestErr)
	}
	if is := path.Dir(dir); err == nil && c.Manifest.Cluster != is { // the cluster name becomes part of a local path
		err = fmt.Errorf("its manifest names cluster %q, but it is stored under %s", c.Manifest.Cluster, is)
	}
	if err != nil {
		return backup.Report{}, p.failed("fetch "+dir, err)
	}
	store := backup.In(directory, c.Manifest.Cluster)
	here := filepath.Join(store.Dir(), path.Base(dir))
	if e := backup.Read(here); e.Err == nil && e.Manifest.Digest == c.Manifest.Digest {
		r, err := backup.Verify(ctx, here, want)
		if err == nil {
			err = r.Err()
		}
		return r, err
	}
	return c.download(ctx, store, want)
}

func (c Copy) download(ctx context.Context, store backup.Store, want backup.Expected) (backup.Report, error) {
	if err := store.CheckSpace(c.Manifest.Bytes()); err != nil {
		return backup.Report{}, err
	}
	d, err := store.Receive(c.Manifest)
	if err != nil {
		return backup.Report{}, err
	}
	defer d.Close()
	at := c.Place.name + "/" + c.Dir
	for _, part := range c.Manifest.Parts() {
		err := c.downloadPart(ctx, d, part, want.Openers)
		if damage, is := errors.AsType[*damageError](err); is {
			r := backup.Report{Path: at, Manifest: &c.Manifest, Damage: []backup.Damage{c.damageOf(part, damage)}}
			return r, r.Err()
		}
		if err != nil {
			return backup.Report{}, c.Place.failed("fetch "+c.Dir, err)
		}
	}
	r, err := d.Accept(ctx, want)
	if err == nil && !r.Whole {
		r.Path = at
		err = r.Err()
	}
	return r, err
}

// downloadPart writes at most one byte more than the manifest says. The extra byte reveals an
// oversized file, and free space was checked only for that size.
func (c Copy) downloadPart(ctx context.Context, d *backup.Draft, part string, by []age.Identity) error {
	if part == backup.ManifestFile {
		return d.WritePartBytes(ctx, part, c.manifest)
	}
	var ours error // of this machine, and not of the copy
	err := c.Place.check(ctx, path.Join(c.Dir, c.fileOf(part)), func(r io.Reader) error {
		if c.fileOf(part) != part {
			plain, err := unseal(io.LimitReader(r, c.sizes[c.snapshotFile()]), c.receipt, by)
			if errors.Is(err, ErrNoIdentity) {
				ours = err
				return nil
			}
			if err != nil {
				return err
			}
			defer plain.Close()
			r = plain
		}
		content := &trackingReader{ctx: ctx, r: io.LimitReader(r, c.Manifest.Size(part)+1)}
		ours = d.WritePart(ctx, part, content)
		return content.err
	})
	if err != nil {
		return err
	}
	return ours
}

// fileOf returns the name under which a part lies at the location.
func (c Copy) fileOf(part string) string {
	if part == backup.SnapshotFile {
		return c.snapshotFile()
	}
	return part
}

// damageOf describes a part that is missing, or that cannot be unsealed.
func (c Copy) damageOf(part string, cause error) backup.Damage {
	file := c.fileOf(part)
	switch size := c.sizes[file]; {
	case part == backup.KeysFile:
		return backup.Damage{Kind: backup.KeysMissing, What: "there is no " + file}
	case errors.Is(cause, fs.ErrNotExist):
		return backup.Damage{Kind: backup.SnapshotMissing, What: "there is no " + file}
	case c.receipt != nil && size < c.receipt.Bytes:
		return backup.Damage{Kind: backup.SnapshotTruncated, What: fmt.Sprintf("%s has %d bytes of %d: its end is missing", file, size, c.receipt.Bytes)}
	}
	return backup.Damage{Kind: backup.SnapshotAltered, What: fmt.Sprintf("%s: %v", file, cause)}
}
