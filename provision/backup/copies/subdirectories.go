package copies

import (
	"context"
	"maps"
	"path"
	"slices"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/provision/base/parallel"
)

// ListBelow returns the sizes of the files in some subdirectories of dir, by SUBDIRECTORY/FILE. A bucket needs one request
// for each thousand files from the first subdirectory on, however many subdirectories they lie in.
func (p *Place) ListBelow(ctx context.Context, dir string, subdirectories []string) (sizes map[string]int64, err error) {
	if len(subdirectories) == 0 {
		return nil, nil
	}
	err = p.line.promptly(ctx, 0, func(ctx context.Context) (err error) {
		sizes, err = p.files.below(ctx, dir, subdirectories)
		return err
	})
	if err != nil {
		return nil, p.failed("list "+dir, err)
	}
	return sizes, nil
}

func (b *bucket) below(ctx context.Context, dir string, subdirectories []string) (map[string]int64, error) {
	prefix := b.key(dir) + "/"
	sizes, err := b.listWith(ctx, minio.ListObjectsOptions{Prefix: prefix, Recursive: true, StartAfter: prefix + slices.Min(subdirectories)})
	maps.DeleteFunc(sizes, func(file string, _ int64) bool { return !slices.Contains(subdirectories, path.Dir(file)) })
	return sizes, err
}

func (s *server) below(ctx context.Context, dir string, subdirectories []string) (map[string]int64, error) {
	each, err := parallel.Try(requestsAtOnce, subdirectories, func(name string) (map[string]int64, error) { return s.sizes(ctx, path.Join(dir, name)) })
	all := map[string]int64{}
	for i, sizes := range each {
		for name, size := range sizes {
			all[path.Join(subdirectories[i], name)] = size
		}
	}
	return all, err
}
