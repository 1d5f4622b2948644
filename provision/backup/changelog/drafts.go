package changelog

import (
	"context"
	"path"
	"strings"
)

// draftFinder notes the unfinished uploads in the listings that pass through it, so that finding them costs no request.
// A master leaves one on an SFTP server when it is stopped while it sends.
type draftFinder struct {
	Remote
	drafts []string
}

// ListSizes implements Lister.
func (d *draftFinder) ListSizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizes, err := d.Remote.ListSizes(ctx, dir)
	d.note(dir, sizes)
	return sizes, err
}

// ListBelow implements bulkLister.
func (d *draftFinder) ListBelow(ctx context.Context, dir string, subdirectories []string) (map[string]int64, error) {
	sizes, err := d.Remote.ListBelow(ctx, dir, subdirectories)
	d.note(dir, sizes)
	return sizes, err
}

func (d *draftFinder) note(dir string, sizes map[string]int64) {
	for name := range sizes {
		if strings.HasSuffix(name, partSuffix) {
			d.drafts = append(d.drafts, path.Join(dir, name))
		}
	}
}

// removeDrafts does not ask whether an upload still goes on, because its sender then starts that file again.
func (d *draftFinder) removeDrafts(ctx context.Context) error {
	for _, draft := range d.drafts {
		if err := d.RemoveFile(ctx, draft); err != nil {
			return err
		}
	}
	return nil
}
