package copies

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// bucket keeps copies in S3-compatible storage. Object writes are atomic. A copy
// is complete once its manifest, which is sent last, exists.
type bucket struct {
	name      string
	prefix    string   // "" or without a slash at either end
	endpoint  *url.URL // nil for Amazon
	keys      *credentials.Credentials
	source    string // of the credentials, for errors
	transport *transport
	line      *line

	regionIsSet bool // by the inventory, so no other is tried
	client      atomic.Pointer[regionalClient]
}

func newBucket(c inventory.BackupCopy, at inventory.CopyDestination, baseDir string) (b *bucket, err error) {
	b = &bucket{name: at.Host, prefix: at.Dir, regionIsSet: c.Region != "", transport: &transport{}}
	if c.Endpoint != "" {
		if b.endpoint, err = url.Parse(c.Endpoint); err != nil {
			return nil, errors.New("endpoint: not a URL") // not quoted: it may hold a password
		}
	}
	if b.transport.Transport, err = transportFor(b.secure(), sshconn.Absolute(c.CAFile, baseDir)); err != nil {
		return nil, err
	}
	if proxy := profileIn(sshconn.Absolute(c.CredentialsFile, baseDir))[proxyKey]; proxy != "" {
		if err := b.transport.through(proxy); err != nil {
			return nil, err
		}
	}
	b.line = newLine(b.transport.CloseIdleConnections)
	if b.keys, _, b.source, err = findCredentials(sshconn.Absolute(c.CredentialsFile, baseDir)); err != nil {
		return nil, err
	}
	client, err := b.clientFor(firstRegion(c, baseDir))
	b.client.Store(client)
	return b, err
}

func (b *bucket) secure() bool { return b.endpoint == nil || b.endpoint.Scheme == "https" }

func (b *bucket) key(name string) string { return strings.TrimPrefix(path.Join(b.prefix, name), "/") }

// list returns the sizes of the objects whose keys begin with a prefix, by the rest of their keys.
func (b *bucket) list(ctx context.Context, prefix string, recursive bool) (map[string]int64, error) {
	return b.listWith(ctx, minio.ListObjectsOptions{Prefix: prefix, Recursive: recursive})
}

func (b *bucket) listWith(ctx context.Context, how minio.ListObjectsOptions) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, b.do(ctx, func(s3 minio.Core) error {
		for o := range s3.ListObjectsIter(ctx, b.name, how) {
			if o.Err != nil {
				return o.Err
			}
			b.line.heard()
			if name := strings.Trim(strings.TrimPrefix(o.Key, how.Prefix), "/"); name != "" {
				sizes[name] = o.Size
			}
		}
		return ctx.Err() // the library ends a cancelled listing in silence
	})
}

func (b *bucket) sizes(ctx context.Context, dir string) (map[string]int64, error) {
	return b.list(ctx, b.key(dir)+"/", false)
}

// nameStart begins the name of every backup of this millennium, and not that of the log's directory.
const nameStart = "2"

func (b *bucket) backups(ctx context.Context, cluster string) (map[string]map[string]int64, error) {
	sizes, err := b.list(ctx, b.key(cluster)+"/"+nameStart, true)
	all := map[string]map[string]int64{}
	for key, size := range sizes {
		name, file, inside := strings.Cut(nameStart+key, "/")
		if !inside || !backup.IsName(name) {
			continue
		}
		if all[name] == nil {
			all[name] = map[string]int64{}
		}
		all[name][file] = size
	}
	return all, err
}

func (b *bucket) open(ctx context.Context, file string) (r io.ReadCloser, err error) {
	err = b.do(ctx, func(s3 minio.Core) (err error) {
		r, _, _, err = s3.GetObject(ctx, b.name, b.key(file), minio.GetObjectOptions{})
		return err
	})
	return r, err
}

const contentType = "application/octet-stream"

// put sends a checksum, as every upload does. Object Lock requires one, and both old and new servers support Content-MD5.
func (b *bucket) put(ctx context.Context, file string, data []byte) error {
	how := minio.PutObjectOptions{ContentType: contentType, SendContentMd5: true, DisableMultipart: true}
	return b.do(ctx, func(s3 minio.Core) error {
		_, err := s3.Client.PutObject(ctx, b.name, b.key(file), bytes.NewReader(data), int64(len(data)), how)
		return err
	})
}

// delete accepts 404, with which Google answers for a missing object, and 200 in place of Amazon's 204.
func (b *bucket) delete(ctx context.Context, file string) error {
	err := b.do(ctx, func(s3 minio.Core) error {
		return s3.RemoveObject(ctx, b.name, b.key(file), minio.RemoveObjectOptions{})
	})
	if errors.Is(err, fs.ErrNotExist) || minio.ToErrorResponse(err).StatusCode == http.StatusOK {
		return nil
	}
	return err
}

func (b *bucket) remove(ctx context.Context, dir string, names []string) error {
	for _, name := range names {
		err := b.line.promptly(ctx, 0, func(ctx context.Context) error { return b.delete(ctx, path.Join(dir, name)) })
		if err != nil {
			return err
		}
	}
	return nil
}
