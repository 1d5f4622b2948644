package copies

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/provision/backup"
)

// plainFiles is a backend's access to single files, in which the log of changes is kept.
type plainFiles interface {
	sizes(ctx context.Context, dir string) (map[string]int64, error)
	put(ctx context.Context, file string, data []byte) error
	delete(ctx context.Context, file string) error
}

// maxPlainBytes bounds the memory for one file.
const maxPlainBytes = 1 << 30

// ListSizes returns the files and directories in dir with their sizes, or none if dir is missing.
func (p *Place) ListSizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizes, err := p.files.sizes(ctx, dir)
	if err != nil {
		return nil, p.failed("list "+dir, err)
	}
	return sizes, nil
}

// ReadFile downloads a file into memory.
func (p *Place) ReadFile(ctx context.Context, file string) ([]byte, error) {
	r, err := p.files.open(ctx, file)
	if err != nil {
		return nil, p.failed("read "+file, err)
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(&counted{ctx: ctx, r: r}, maxPlainBytes))
	if err != nil {
		return nil, p.failed("read "+file, err)
	}
	return data, nil
}

// WriteFile creates a file atomically, as private as a backup. It may keep an existing file of that name.
func (p *Place) WriteFile(ctx context.Context, file string, data []byte) error {
	if err := p.files.put(ctx, file, data); err != nil {
		return p.failed("send "+file, err)
	}
	return nil
}

// RemoveFile deletes a file, if it exists.
func (p *Place) RemoveFile(ctx context.Context, file string) error {
	if err := p.files.delete(ctx, file); err != nil {
		return p.failed("remove "+file, err)
	}
	return nil
}

// Backups is List for callers that need only the manifests.
func (p *Place) Backups(ctx context.Context, cluster string) (all []backup.Entry, _ error) {
	found, err := p.List(ctx, cluster)
	for _, c := range found {
		all = append(all, c.Entry())
	}
	return all, err
}

func (b *bucket) sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizes := map[string]int64{}
	at := b.key(dir) + "/"
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: at}) {
		if o.Err != nil {
			return nil, b.explain(o.Err)
		}
		if name := strings.Trim(strings.TrimPrefix(o.Key, at), "/"); name != "" {
			sizes[name] = o.Size
		}
	}
	return sizes, ctx.Err()
}

func (b *bucket) put(ctx context.Context, file string, data []byte) error {
	how := minio.PutObjectOptions{ContentType: "application/octet-stream", SendContentMd5: true, DisableMultipart: true}
	_, err := b.client.PutObject(ctx, b.name, b.key(file), bytes.NewReader(data), int64(len(data)), how)
	return b.explain(err)
}

func (b *bucket) delete(ctx context.Context, file string) error {
	return b.explain(b.client.RemoveObject(ctx, b.name, b.key(file), minio.RemoveObjectOptions{}))
}

func (s *server) sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizes := map[string]int64{}
	found, err := s.ReadDirContext(ctx, s.at(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, info := range found {
		sizes[info.Name()] = info.Size()
	}
	return sizes, err
}

// serverReserve is the space that single files leave free, so that they never fill a server's disk.
const serverReserve = 256 << 20

func (s *server) put(_ context.Context, file string, data []byte) error {
	dir := path.Dir(file)
	if err := s.MkdirAll(s.at(dir)); err != nil {
		return fmt.Errorf("make %s: %w", s.at(dir), err)
	}
	if err := s.Chmod(s.at(dir), 0o700); err != nil {
		return err
	}
	if err := s.noSpaceError(dir, int64(len(data))+serverReserve); err != nil {
		return err
	}
	draft := s.at(path.Join(dir, "."+rand.Text()+partSuffix)) // another master may send the same file
	err := s.create(draft, data)
	if err == nil {
		err = s.Rename(draft, s.at(file))
	}
	if err == nil {
		return nil
	}
	_ = s.Client.Remove(draft) // it may not exist
	if _, missing := s.Stat(s.at(file)); missing == nil {
		return nil
	}
	return err
}

func (s *server) create(name string, data []byte) error {
	f, err := s.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	if err = f.Chmod(0o600); err == nil {
		err = s.Fill(f, bytes.NewReader(data))
	}
	if _, syncs := s.HasExtension("fsync@openssh.com"); err == nil && syncs {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (s *server) delete(_ context.Context, file string) error {
	if err := s.Client.Remove(s.at(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = s.RemoveDirectory(s.at(path.Dir(file))) // fails while it holds other files
	return nil
}
