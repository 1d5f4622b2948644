package bundle

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/hashicorp/go-multierror"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// manifestLimit is the largest manifest, in bytes, that Open reads into memory.
const manifestLimit = 16 << 20

// Bundle is an open bundle. Any number of goroutines may read from it at once.
type Bundle struct {
	manifest Manifest
	whole    *Manifest // before Narrow; nil until then
	open     func(Item) (io.ReadCloser, error)
	close    func() error
}

// tarFile is a bundle's archive.
type tarFile struct {
	file     *os.File
	manifest Manifest
	offsets  map[string]int64 // of an item's first byte, by path
}

// Open reads the manifest and locates every item; Verify checks the checksums. Open rejects a
// bundle that is truncated or whose entries differ from its manifest, and lists the problems.
func Open(path string) (*Bundle, error) {
	f, err := usertext.OpenRegular(path)
	if err != nil {
		return nil, fmt.Errorf("open bundle: %w", err)
	}
	b := &tarFile{file: f, offsets: map[string]int64{}}
	if err := b.load(); err != nil {
		f.Close()
		return nil, fmt.Errorf("bundle %s: %w", path, err)
	}
	return &Bundle{manifest: b.manifest, open: b.open, close: f.Close}, nil
}

func (b *tarFile) open(item Item) (io.ReadCloser, error) {
	offset, ok := b.offsets[item.Path]
	if !ok {
		return nil, fmt.Errorf("%s: not in this bundle", item.Path)
	}
	return io.NopCloser(io.NewSectionReader(b.file, offset, item.Size)), nil
}

func (b *tarFile) load() error {
	info, err := b.file.Stat()
	if err != nil {
		return err
	}
	// A SectionReader counts from its own start and leaves the file's offset
	// alone; archive/tar reads headers without reading ahead, so after Next
	// its position is the entry's first byte.
	section := io.NewSectionReader(b.file, 0, info.Size())
	archive := tar.NewReader(section)
	head, err := archive.Next()
	if err != nil {
		return fmt.Errorf("not a bundle: first tar header: %w", unexpectedEOF(err))
	}
	if head.Name != ManifestName || head.Typeflag != tar.TypeReg {
		return fmt.Errorf("not a bundle: the first entry is %q, want the file %q", head.Name, ManifestName)
	}
	if head.Size > manifestLimit {
		return fmt.Errorf("%s: %d bytes, want %d at most", ManifestName, head.Size, manifestLimit)
	}
	data, err := io.ReadAll(archive)
	if err != nil {
		return fmt.Errorf("%s: truncated: %w", ManifestName, unexpectedEOF(err))
	}
	if b.manifest, err = decode(data); err != nil {
		return err
	}
	return b.index(archive, section)
}

// index notes where each entry begins and compares the entries with the manifest.
func (b *tarFile) index(archive *tar.Reader, section *io.SectionReader) error {
	var errs *multierror.Error
	wanted := map[string]Item{}
	for _, item := range b.manifest.Items {
		wanted[item.Path] = item
	}
	for {
		head, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			errs = multierror.Append(errs, fmt.Errorf("after %d of %d items: truncated or damaged: %w",
				len(b.offsets), len(wanted), err))
			return errs
		}
		offset, err := section.Seek(0, io.SeekCurrent)
		if err != nil {
			return err
		}
		if err := b.admit(head, wanted, offset, section.Size()); err != nil {
			errs = multierror.Append(errs, err)
			continue
		}
		b.offsets[head.Name] = offset
	}
	for _, item := range b.manifest.Items {
		if _, ok := b.offsets[item.Path]; !ok && errs.ErrorOrNil() == nil {
			errs = multierror.Append(errs, fmt.Errorf("%s: in the manifest, but not in the archive", item.Path))
		}
	}
	return errs.ErrorOrNil()
}

// admit decides whether an entry may be in the archive.
func (b *tarFile) admit(head *tar.Header, wanted map[string]Item, offset, end int64) error {
	item, ok := wanted[head.Name]
	switch {
	case !localPath(head.Name):
		return fmt.Errorf("entry %q leaves the archive", head.Name)
	case !ok:
		return fmt.Errorf("%s: in the archive, but not in the manifest", head.Name)
	case head.Typeflag != tar.TypeReg:
		return fmt.Errorf("%s: not a regular file", head.Name)
	case head.Size != item.Size:
		return fmt.Errorf("%s: %d bytes in the archive, %d in the manifest", head.Name, head.Size, item.Size)
	case offset+head.Size > end:
		return fmt.Errorf("%s: truncated: %d of %d bytes", head.Name, end-offset, head.Size)
	}
	if _, twice := b.offsets[head.Name]; twice {
		return fmt.Errorf("%s: twice in the archive", head.Name)
	}
	return nil
}

// Close closes the file; no Reader may be used after it.
func (b *Bundle) Close() error { return b.close() }

// Manifest returns the table of contents.
func (b *Bundle) Manifest() Manifest { return b.manifest }

// For returns the items that a host with the roles needs, whatever its
// distribution: all but packages and addons' images, each once, in the manifest's order.
func (b *Bundle) For(roles ...inventory.Role) []Item {
	return b.pick(roles, func(item Item) bool { return item.Package == nil && item.Kind != KindAddonImage })
}

// Packages returns the packages that a host of the distribution needs for the
// roles, each once, in the manifest's order.
func (b *Bundle) Packages(distribution string, roles ...inventory.Role) []Item {
	return b.pick(roles, func(item Item) bool {
		return item.Package != nil && (item.Package.Distribution == distribution || item.Package.Distribution == "")
	})
}

// NamedPackages returns the packages of those names that an inventory has asked for, with what they depend on.
func (b *Bundle) NamedPackages(distribution string, names []string) []Item {
	return slices.DeleteFunc(slices.Clone(b.manifest.Items), func(item Item) bool {
		return !slices.ContainsFunc(item.NeededBy, func(name string) bool { return slices.Contains(names, name) }) ||
			item.Package.Distribution != distribution && item.Package.Distribution != ""
	})
}

func (b *Bundle) pick(roles []inventory.Role, wanted func(Item) bool) []Item {
	var items []Item
	for _, item := range b.manifest.Items {
		if slices.ContainsFunc(roles, item.For) && wanted(item) {
			items = append(items, item)
		}
	}
	return items
}

// Images returns the image references that a host with the role gets, sorted.
func (b *Bundle) Images(role inventory.Role) []string {
	var refs []string
	for _, item := range b.For(role) {
		refs = append(refs, item.Images...)
	}
	slices.Sort(refs)
	return refs
}

// WorkerImages returns the images that every node gets. It is nil only for a nil bundle.
func (b *Bundle) WorkerImages() []string {
	if b == nil {
		return nil
	}
	return append([]string{}, b.Images(inventory.RoleWorker)...)
}

// Probe returns the reference of the image with PurposeProbe; ok is false when
// the bundle has none.
func (b *Bundle) Probe() (ref string, ok bool) {
	for _, item := range b.manifest.Items {
		if item.Purpose == PurposeProbe {
			return item.Images[0], true
		}
	}
	return "", false
}

// Reader returns the item's bytes. The caller must verify the checksum.
func (b *Bundle) Reader(item Item) io.ReadCloser {
	r, err := b.open(item)
	if err != nil {
		return io.NopCloser(unreadable{err})
	}
	return r
}

// Verify checks every item's checksum and calls progress, if set, after each. The
// error names all items that differ from the manifest.
func (b *Bundle) Verify(ctx context.Context, progress func(Item, error)) error {
	var errs *multierror.Error
	for _, item := range b.manifest.Items {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("verify bundle: %w", err)
		}
		err := b.verify(ctx, item)
		if progress != nil {
			progress(item, err)
		}
		if err != nil {
			errs = multierror.Append(errs, fmt.Errorf("%s: %w", item.Path, err))
		}
	}
	return errs.ErrorOrNil()
}

func (b *Bundle) verify(ctx context.Context, item Item) error {
	r := b.Reader(item)
	defer r.Close()
	sum, size, err := digest(ctx, r)
	switch {
	case err != nil:
		return fmt.Errorf("read: %w", err)
	case size != item.Size:
		return fmt.Errorf("truncated: %d of %d bytes", size, item.Size)
	case sum != item.SHA256:
		return fmt.Errorf("sha256 is %s, the manifest says %s", sum, item.SHA256)
	}
	return nil
}

// digest returns the SHA-256 sum in hex and the number of bytes read.
func digest(ctx context.Context, r io.Reader) (string, int64, error) {
	h := sha256.New()
	n, err := io.CopyBuffer(h, contextReader{ctx, r}, make([]byte, 64<<10))
	return hex.EncodeToString(h.Sum(nil)), n, err
}

// contextReader stops a long copy when the context ends.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// unreadable is the reader of an item that could not be opened.
type unreadable struct{ err error }

func (u unreadable) Read([]byte) (int, error) { return 0, u.err }

// unexpectedEOF makes "EOF" say that something is missing.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
