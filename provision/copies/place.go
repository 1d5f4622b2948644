// Package copies keeps backups on SFTP servers, in S3-compatible storage or on cluster hosts.
// Copies use the local layout, CLUSTER/NAME. A copy counts only after it has been read back.
package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/sshconn"
	"github.com/ha-install/ha-install/provision/sshhost"
)

// files is a storage backend. Paths use slashes and are relative to the location.
type files interface {
	plainFiles
	// list returns the subdirectories of dir, or none if dir is missing.
	list(ctx context.Context, dir string) ([]string, error)
	// open reads a file, or returns fs.ErrNotExist.
	open(ctx context.Context, file string) (io.ReadCloser, error)
	// send uploads the parts of a local backup into dir, and check reads each back.
	// The copy appears atomically, by a rename or with its last part.
	send(ctx context.Context, e backup.Entry, dir string, check func(part string, r io.Reader) error) error
	// remove deletes the parts in dir, and dir when nothing else is in it.
	remove(ctx context.Context, dir string, parts []string) error
}

// Place is a location that stores backup copies.
type Place struct {
	name    string // its URL, and its host where there are several
	files   files
	explain func(error) error // adds backend details to an error
	end     func()
}

// String returns the URL, plus the host name if the URL covers several hosts.
func (p *Place) String() string { return p.name }

// Close closes the connection.
func (p *Place) Close() { p.end() }

// Open connects to an SFTP server, or creates an S3 client without sending a
// request. Relative paths start at baseDir.
func Open(ctx context.Context, c inventory.BackupCopy, baseDir string) (*Place, error) {
	at, err := c.Destination()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.To, err)
	}
	p := &Place{name: c.To, explain: func(err error) error { return err }, end: func() {}}
	switch at.Scheme {
	case inventory.CopySFTP:
		config, err := ServerConfig(ctx, c, baseDir)
		if err != nil {
			return nil, err
		}
		return OnServer(ctx, c, config)
	case inventory.CopyS3:
		if p.files, err = newBucket(c, at, baseDir); err != nil {
			return nil, fmt.Errorf("%s: %w", c.To, err)
		}
	default:
		return nil, fmt.Errorf("%s: %s:// needs an inventory to find its hosts", c.To, at.Scheme)
	}
	return p, nil
}

// ServerConfig says how an SFTP server is reached from this machine.
func ServerConfig(ctx context.Context, c inventory.BackupCopy, baseDir string) (sshconn.Config, error) {
	at, err := c.Destination()
	if err != nil {
		return sshconn.Config{}, fmt.Errorf("%s: %w", c.To, err)
	}
	ssh := c.SSH
	ssh.User, ssh.Port = at.User, at.Port
	// An empty Cluster: the cluster's SSH settings do not apply to this server.
	return sshconn.ConfigFor(ctx, &inventory.Cluster{}, inventory.Host{Name: c.To, Address: at.Host, SSH: ssh}, baseDir)
}

// OnServer opens a location on an SFTP server, using config.
func OnServer(ctx context.Context, c inventory.BackupCopy, config sshconn.Config) (*Place, error) {
	at, err := c.Destination()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.To, err)
	}
	s, err := sshhost.DialFiles(ctx, config)
	if err != nil {
		return nil, err
	}
	return &Place{name: c.To, files: &server{s, at.Dir, c.To}, explain: s.Explain, end: func() { s.Close() }}, nil
}

// OnHost opens a location on a cluster host.
func OnHost(ctx context.Context, c inventory.BackupCopy, h host.Host) (*Place, error) {
	at, err := c.Destination()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.To, err)
	}
	name := fmt.Sprintf("%s on %s", c.To, h.Name())
	s, err := host.Files(ctx, h)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &Place{name: name, files: &server{s, at.Dir, name}, explain: s.Explain, end: func() { s.Close() }}, nil
}

// Copy is a backup at a remote location.
type Copy struct {
	Place    *Place
	Dir      string // CLUSTER/NAME, relative to the location
	Manifest backup.Manifest
	Err      error // why the manifest cannot be trusted; nil when it can
}

// Entry is the copy as backup.Decide takes it.
func (c Copy) Entry() backup.Entry {
	return backup.Entry{Path: c.Dir, Manifest: c.Manifest, Verified: c.Manifest.Time, Err: c.Err}
}

// read returns a copy and the raw bytes of its manifest.
func (p *Place) read(ctx context.Context, dir string) (Copy, []byte, error) {
	r, err := p.files.open(ctx, path.Join(dir, backup.ManifestFile))
	if err != nil {
		return Copy{}, nil, err
	}
	defer r.Close()
	m, data, err := backup.ReadManifest(r, path.Base(dir))
	return Copy{Place: p, Dir: dir, Manifest: m, Err: err}, data, nil
}

// List returns a cluster's copies, newest first. It skips directories without a
// manifest: their upload is running or was interrupted.
func (p *Place) List(ctx context.Context, cluster string) ([]Copy, error) {
	names, err := p.files.list(ctx, cluster)
	if err != nil {
		return nil, p.failed("list", err)
	}
	slices.Sort(names)
	var all []Copy
	for _, name := range slices.Backward(names) {
		if !backup.IsName(name) {
			continue
		}
		switch c, _, err := p.read(ctx, path.Join(cluster, name)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, p.failed("list", err)
		default:
			all = append(all, c)
		}
	}
	return all, nil
}

// failed prefixes an error with the location, unless it already starts with it.
func (p *Place) failed(verb string, err error) error {
	if strings.HasPrefix(err.Error(), p.name) {
		return err
	}
	return fmt.Errorf("%s: %s: %w", p.name, verb, p.explain(err))
}

// Check reads the whole copy and compares it with its manifest.
func (c Copy) Check(ctx context.Context) error {
	if c.Err != nil {
		return c.Err
	}
	for _, part := range c.Manifest.Parts() {
		if err := c.check(ctx, part); err != nil {
			return c.Place.failed("read "+path.Join(c.Dir, part), err)
		}
	}
	return nil
}

func (c Copy) check(ctx context.Context, part string) error {
	r, err := c.Place.files.open(ctx, path.Join(c.Dir, part))
	if errors.Is(err, fs.ErrNotExist) {
		return &damageError{err}
	}
	if err != nil {
		return err
	}
	defer r.Close()
	w := &errorTrackingReader{r: r}
	err = c.Manifest.Check(ctx, part, w)
	if err != nil && w.err == nil && ctx.Err() == nil {
		err = &damageError{err}
	}
	return err
}

// errorTrackingReader is a reader that records read errors.
type errorTrackingReader struct {
	r   io.Reader
	err error
}

func (w *errorTrackingReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		w.err = err
	}
	return n, err
}

// ErrNameTaken means that a location has a different backup from the same second.
var ErrNameTaken = errors.New("holds another backup; nothing was overwritten")

// errOvertaken means that a backend found the copy's name in use, though Send had seen no copy.
var errOvertaken = errors.New("its directory exists already")

// Send uploads an intact local backup and reads it back. If the copy already
// exists, Send only verifies it and returns true.
func (p *Place) Send(ctx context.Context, e backup.Entry, _ backup.Seal) (there bool, err error) {
	m := e.Manifest
	dir := path.Join(m.Cluster, e.Name())
	if there, err := p.checkExisting(ctx, dir, m); there || err != nil {
		return there, err
	}
	err = p.files.send(ctx, e, dir, func(part string, r io.Reader) error {
		if err := m.Check(ctx, part, r); err != nil {
			return fmt.Errorf("%s differs from the original when read back: %w", part, err)
		}
		return nil
	})
	if errors.Is(err, errOvertaken) {
		if there, err := p.checkExisting(ctx, dir, m); there || err != nil {
			return there, err
		}
	}
	if err != nil {
		return false, p.failed("send", err)
	}
	return false, nil
}

// checkExisting reports whether dir holds that backup. A damaged copy or another backup is an error.
func (p *Place) checkExisting(ctx context.Context, dir string, m backup.Manifest) (there bool, err error) {
	switch c, _, err := p.read(ctx, dir); {
	case err == nil && c.Err == nil && c.Manifest.Digest != m.Digest:
		return false, p.failed("send", fmt.Errorf("%s %w", dir, ErrNameTaken))
	case err == nil:
		if err := c.Check(ctx); err != nil {
			return true, fmt.Errorf("%w\nthe existing copy is damaged and was kept; remove %s there to have it sent again", p.failed("send", err), dir)
		}
		return true, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, p.failed("send", err)
	}
	return false, nil
}

// Remove deletes the copy.
func (c Copy) Remove(ctx context.Context) error {
	if c.Err != nil {
		return c.Place.failed("remove", c.Err)
	}
	if err := c.Place.files.remove(ctx, c.Dir, c.Manifest.Parts()); err != nil {
		return c.Place.failed("remove", err)
	}
	return nil
}

// Fetch downloads a copy into the cluster's store under directory. It appears
// there once it passes verification. An existing local backup is only verified.
// Damage is reported as a *backup.DamagedError.
func (p *Place) Fetch(ctx context.Context, dir, directory string, want backup.Expected) (backup.Report, error) {
	c, data, err := p.read(ctx, dir)
	if err == nil {
		err = c.Err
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
	if err := store.CheckSpace(c.Manifest.Bytes()); err != nil {
		return backup.Report{}, err
	}
	d, err := store.Receive(c.Manifest)
	if err != nil {
		return backup.Report{}, err
	}
	defer d.Close()
	for _, part := range c.Manifest.Parts() {
		if part == backup.ManifestFile {
			err = d.WritePartBytes(ctx, part, data)
		} else {
			err = p.downloadPart(ctx, d, path.Join(dir, part), c.Manifest.Size(part))
		}
		if err != nil {
			return backup.Report{}, p.failed("fetch", err)
		}
	}
	r, err := d.Accept(ctx, want)
	if err == nil && !r.Whole {
		r.Path = p.name + "/" + dir
		err = r.Err()
	}
	return r, err
}

// downloadPart downloads at most size+1 bytes of a part. The extra byte reveals an
// oversized file, and free space was checked only for size.
func (p *Place) downloadPart(ctx context.Context, d *backup.Draft, file string, size int64) error {
	r, err := p.files.open(ctx, file)
	if err != nil {
		return err
	}
	defer r.Close()
	return d.WritePart(ctx, path.Base(file), io.LimitReader(r, size+1))
}

// openPart opens a local part and returns its size.
func openPart(from, part string) (*os.File, int64, error) {
	f, err := os.Open(filepath.Join(from, part))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

// damageError means that a copy differs from its manifest.
type damageError struct{ error }

func (e *damageError) Unwrap() error { return e.error }

// IsDamage reports whether a copy is damaged, as opposed to unreachable.
func IsDamage(err error) bool {
	var damage *damageError
	return errors.As(err, &damage)
}
