package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"github.com/pkg/sftp"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/sftpio"
)

// server keeps copies on an SFTP server. Like backup.Store, it writes to a hidden
// directory and then renames it.
type server struct {
	*sftpio.FileServer
	root string
	name string // for errors
}

const partSuffix = ".part"

func (s *server) at(name string) string { return path.Join(s.root, name) }

func (s *server) list(ctx context.Context, dir string) ([]string, error) {
	found, err := s.ReadDirContext(ctx, s.at(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, info := range found {
		if info.IsDir() {
			names = append(names, info.Name())
		}
	}
	return names, err
}

func (s *server) open(_ context.Context, file string) (io.ReadCloser, error) {
	return s.ReadAhead(s.at(file))
}

func (s *server) send(ctx context.Context, e backup.Entry, dir string, check func(string, io.Reader) error) error {
	if err := s.MkdirAll(s.at(path.Dir(dir))); err != nil {
		return fmt.Errorf("make %s: %w", s.at(path.Dir(dir)), err)
	}
	// The digest keeps the drafts of two backups from the same second apart.
	draft := path.Join(path.Dir(dir), fmt.Sprintf(".%s.%.12s%s", path.Base(dir), e.Manifest.Digest, partSuffix))
	if err := s.clear(draft); err != nil {
		return err
	}
	if err := s.Mkdir(s.at(draft)); err != nil {
		return fmt.Errorf("make %s: %w", s.at(draft), err)
	}
	err := s.fill(ctx, e.Path, draft, e.Manifest.Parts(), check)
	if err == nil {
		err = s.publish(draft, dir)
	}
	if err != nil {
		_ = s.clear(draft) // on failure, a later run cleans up
		return err
	}
	s.sweep(path.Dir(dir), dir)
	return nil
}

// publish gives a complete draft its name. SFTP does not say why a rename has failed.
func (s *server) publish(draft, dir string) error {
	err := s.Rename(s.at(draft), s.at(dir))
	if err == nil {
		return nil
	}
	if _, missing := s.Stat(s.at(dir)); missing == nil {
		return fmt.Errorf("%s: %w", dir, errOvertaken)
	}
	return err
}

func (s *server) fill(ctx context.Context, from, draft string, parts []string, check func(string, io.Reader) error) error {
	if err := s.Chmod(s.at(draft), 0o700); err != nil {
		return err
	}
	if err := s.checkSpace(from, draft, parts); err != nil {
		return err
	}
	for _, part := range parts {
		if err := s.upload(ctx, from, draft, part); err != nil {
			return err
		}
		r, err := s.open(ctx, path.Join(draft, part))
		if err != nil {
			return err
		}
		err = check(part, r)
		r.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSpace checks that all parts fit, if the server reports its free space.
func (s *server) checkSpace(from, draft string, parts []string) error {
	var need int64
	for _, part := range parts {
		f, size, err := openPart(from, part)
		if err != nil {
			return err
		}
		f.Close()
		need += size
	}
	return s.noSpaceError(draft, need)
}

// noSpaceError returns a *host.NoSpaceError if need bytes do not fit. It returns nil if
// the server does not report free space.
func (s *server) noSpaceError(dir string, need int64) error {
	vfs, err := s.StatVFS(s.at(dir))
	if err != nil {
		return nil
	}
	if free := vfs.Bavail * vfs.Frsize; free < uint64(need) || vfs.Ffree == 0 && vfs.Files > 0 {
		return &host.NoSpaceError{Host: s.name, Path: s.at(dir), Need: need, Free: free}
	}
	return nil
}

func (s *server) upload(ctx context.Context, from, draft, part string) (err error) {
	src, size, err := openPart(from, part)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := s.OpenFile(s.at(path.Join(draft, part)), os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	sent := &counted{ctx: ctx, r: src}
	err = s.Fill(dst, sent)
	if _, syncs := s.HasExtension("fsync@openssh.com"); err == nil && syncs {
		err = dst.Sync()
	}
	if closing := dst.Close(); err == nil {
		err = closing
	}
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case errors.Is(err, sftp.ErrSSHFxConnectionLost), errors.Is(err, io.EOF):
		return fmt.Errorf("%s: the connection was lost during the upload: %w", part, err)
	}
	if full := s.noSpaceError(draft, max(size-sent.n, 1<<20)); full != nil { // SFTP itself only says "failure"
		return full
	}
	return fmt.Errorf("%s: %w", part, err)
}

// counted is a reader that counts bytes and fails once its context ends.
type counted struct {
	ctx context.Context
	r   io.Reader
	n   int64
}

func (c *counted) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// clear removes a backup directory, unless it holds foreign files.
func (s *server) clear(dir string) error {
	found, err := s.ReadDir(s.at(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, info := range found {
		if !slices.Contains(backup.Files(), info.Name()) || !info.Mode().IsRegular() {
			return fmt.Errorf("%s: not removed: %s is not a backup file", s.at(dir), info.Name())
		}
	}
	for _, part := range backup.Files() {
		if err := s.Client.Remove(s.at(path.Join(dir, part))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.RemoveDirectory(s.at(dir))
}

func (s *server) remove(_ context.Context, dir string, _ []string) error {
	hidden := path.Join(path.Dir(dir), "."+path.Base(dir)+partSuffix)
	if err := s.clear(hidden); err != nil {
		return err
	}
	if err := s.Rename(s.at(dir), s.at(hidden)); err != nil { // so a partial copy is never mistaken for a backup
		return err
	}
	if err := s.clear(hidden); err != nil {
		return errors.Join(err, s.Rename(s.at(hidden), s.at(dir)))
	}
	return nil
}

// abandonedAfter is the age after which a hidden directory counts as abandoned.
const abandonedAfter = 24 * time.Hour

// sweep removes abandoned uploads, ignoring errors. newest was just written, so
// its modification time serves as the server's clock.
func (s *server) sweep(dir, newest string) {
	now, err := s.Stat(s.at(newest))
	if err != nil {
		return
	}
	found, err := s.ReadDir(s.at(dir))
	if err != nil {
		return
	}
	for _, info := range found {
		if info.IsDir() && backup.IsDraftName(info.Name()) && now.ModTime().Sub(info.ModTime()) > abandonedAfter {
			_ = s.clear(path.Join(dir, info.Name()))
		}
	}
}
