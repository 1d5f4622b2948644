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
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sftpio"
)

// server keeps copies on an SFTP server. Like backup.Store, it writes to a hidden
// directory and then renames it.
type server struct {
	*sftpio.FileServer
	root  string
	name  string // for errors
	plain bool   // it gets data that is not sealed
	line  *line
}

func newServer(client *sftpio.FileServer, root, name string) *server {
	return &server{FileServer: client, root: root, name: name, line: newLine(func() { client.Close() })}
}

const partSuffix = ".part"

func (s *server) at(name string) string { return path.Join(s.root, name) }

// findHome moves a root of /~/dir below the user's home, where SFTP's relative paths start.
// Earlier releases took the ~ for a directory's name, so copies that lie there stay in use.
func (s *server) findHome(context.Context) error {
	below, is := strings.CutPrefix(s.root+"/", "/~/")
	if !is {
		return nil
	}
	_, err := s.Stat(s.root)
	if err != nil { // servers differ in how they refuse a path outside the home
		s.root = path.Clean(below)
	}
	return nil
}

// readDir returns nothing if dir is missing.
func (s *server) readDir(ctx context.Context, dir string) ([]fs.FileInfo, error) {
	found, err := s.ReadDirContext(ctx, s.at(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	s.line.heard()
	return found, err
}

func (s *server) sizes(ctx context.Context, dir string) (map[string]int64, error) {
	found, err := s.readDir(ctx, dir)
	sizes := map[string]int64{}
	for _, info := range found {
		name := info.Name()
		if info.Mode()&fs.ModeSymlink != 0 {
			if info, _ = s.Stat(s.at(path.Join(dir, name))); info == nil { // it leads nowhere
				continue
			}
		}
		sizes[name] = info.Size()
	}
	return sizes, err
}

func (s *server) backups(ctx context.Context, cluster string) (map[string]map[string]int64, error) {
	found, err := s.readDir(ctx, cluster)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(info fs.FileInfo) bool { return !info.IsDir() || !backup.IsName(info.Name()) })
	sizes, err := parallel.Try(requestsAtOnce, found, func(info fs.FileInfo) (map[string]int64, error) {
		return s.sizes(ctx, path.Join(cluster, info.Name()))
	})
	all := map[string]map[string]int64{}
	for i, info := range found {
		all[info.Name()] = sizes[i]
	}
	return all, err
}

func (s *server) open(_ context.Context, file string) (io.ReadCloser, error) {
	return s.ReadAhead(s.at(file))
}

// restrict sets a mode. Servers in front of object storage have no modes and refuse, which does sealed data no harm.
func (s *server) restrict(name string, mode fs.FileMode) error {
	if err := s.Chmod(s.at(name), mode); err != nil && s.plain {
		return err
	}
	return nil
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

// serverReserve is the space that single files leave free, so that they never fill a server's disk.
const serverReserve = 256 << 20

// put tries twice, because a pruning takes away the drafts that it finds, and a directory with its last file.
func (s *server) put(ctx context.Context, file string, data []byte) error {
	err := s.putOnce(ctx, file, data)
	if errors.Is(err, fs.ErrNotExist) {
		return s.putOnce(ctx, file, data)
	}
	return err
}

func (s *server) putOnce(ctx context.Context, file string, data []byte) error {
	dir := path.Dir(file)
	if err := s.MkdirAll(s.at(dir)); err != nil {
		return fmt.Errorf("make %s: %w", s.at(dir), err)
	}
	if err := s.restrict(dir, 0o700); err != nil {
		return err
	}
	if err := s.noSpaceError(dir, int64(len(data))+serverReserve); err != nil {
		return err
	}
	draft := path.Join(dir, "."+rand.Text()+partSuffix) // another master may send the same file
	defer s.line.heard()
	err := s.create(draft, s.line.reader(ctx, bytes.NewReader(data)))
	if err == nil {
		err = s.move(draft, file)
	}
	if err == nil {
		return nil
	}
	_ = s.Client.Remove(s.at(draft)) // it may not exist
	if info, missing := s.Stat(s.at(file)); missing == nil && info.Size() == int64(len(data)) {
		return nil
	}
	return err
}

func (s *server) create(name string, content io.Reader) error {
	f, err := s.OpenFile(s.at(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	if err = s.restrict(name, 0o600); err == nil {
		err = s.Fill(f, content)
	}
	if _, syncs := s.HasExtension("fsync@openssh.com"); err == nil && syncs {
		err = f.Sync()
	}
	if closing := f.Close(); err == nil {
		err = closing
	}
	return err
}

// move renames a file over another. SFTP's own rename refuses that, and not every server has OpenSSH's.
func (s *server) move(from, to string) error {
	if _, atomic := s.HasExtension("posix-rename@openssh.com"); atomic && s.PosixRename(s.at(from), s.at(to)) == nil {
		return nil
	}
	if s.Rename(s.at(from), s.at(to)) == nil {
		return nil
	}
	if _, err := s.Stat(s.at(from)); err != nil { // nothing would replace the file
		return err
	}
	if err := s.removeFile(to); err != nil {
		return err
	}
	return s.Rename(s.at(from), s.at(to))
}

func (s *server) removeFile(file string) error {
	if err := s.Client.Remove(s.at(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (s *server) delete(_ context.Context, file string) error {
	if err := s.removeFile(file); err != nil {
		return err
	}
	_ = s.RemoveDirectory(s.at(path.Dir(file))) // fails while it holds other files
	return nil
}

// clear removes a backup directory, unless it holds foreign files.
func (s *server) clear(ctx context.Context, dir string) error {
	found, err := s.readDir(ctx, dir)
	if err != nil {
		return err
	}
	var names []string
	for _, info := range found {
		if !isOurs(info.Name()) || !info.Mode().IsRegular() {
			return fmt.Errorf("%s: not removed: %s is not a backup file", s.at(dir), info.Name())
		}
		names = append(names, info.Name())
	}
	for _, name := range inOrderOfRemoval(names) {
		if err := s.removeFile(path.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := s.RemoveDirectory(s.at(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (s *server) remove(ctx context.Context, dir string, _ []string) error {
	hidden := path.Join(path.Dir(dir), "."+path.Base(dir)+partSuffix)
	if err := s.clear(ctx, hidden); err != nil {
		return err
	}
	if s.Rename(s.at(dir), s.at(hidden)) != nil { // object storage cannot rename a directory
		return s.clear(ctx, dir)
	}
	if err := s.clear(ctx, hidden); err != nil {
		return errors.Join(err, s.Rename(s.at(hidden), s.at(dir)))
	}
	return nil
}
