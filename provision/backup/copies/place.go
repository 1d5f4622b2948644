// Package copies keeps backups on SFTP servers, in S3-compatible storage or on cluster hosts.
// Each copy is a directory CLUSTER/NAME, and counts only after it has been read back.
// Outside the cluster its snapshot is compressed and sealed. Only fetching it needs an identity.
package copies

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
)

// files is a storage backend. Paths use slashes and are relative to the location.
type files interface {
	plainFiles
	// backups returns the sizes of the files of a cluster's copies, by the backup's name and the file's.
	backups(ctx context.Context, cluster string) (map[string]map[string]int64, error)
	// open reads a file, or returns fs.ErrNotExist.
	open(ctx context.Context, file string) (io.ReadCloser, error)
	// send uploads the parts in their order, and reads each back.
	send(ctx context.Context, u upload) error
	// remove deletes these files of a copy in their order, and its directory.
	remove(ctx context.Context, dir string, names []string) error
}

// Place is a location that stores backup copies.
type Place struct {
	name    string // its URL, and its host where there are several
	files   files
	onHost  bool              // it is on a host of the cluster, so its snapshots stay plain
	explain func(error) error // adds backend details to an error
	line    *line
}

// String returns the URL, plus the host name if the URL covers several hosts.
func (p *Place) String() string { return p.name }

// Close closes the connection.
func (p *Place) Close() { p.line.hangUp() }

// Open connects to an SFTP server, or creates an S3 client without sending a
// request. Relative paths start at baseDir.
func Open(ctx context.Context, c inventory.BackupCopy, baseDir string) (*Place, error) {
	at, err := c.Destination()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.To, err)
	}
	switch at.Scheme {
	case inventory.CopySFTP:
		config, err := ServerConfig(ctx, c, baseDir)
		if err != nil {
			return nil, err
		}
		return OnServer(ctx, c, config)
	case inventory.CopyS3:
		b, err := newBucket(c, at, baseDir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.To, err)
		}
		return &Place{name: c.To, files: b, explain: b.transport.explain, line: b.line}, nil
	}
	return nil, fmt.Errorf("%s: %s:// needs an inventory to find its hosts", c.To, at.Scheme)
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
	client, err := sshhost.DialFiles(ctx, config)
	if err != nil {
		return nil, err
	}
	s := newServer(client, at.Dir, c.To)
	p := &Place{name: c.To, files: s, explain: s.Explain, line: s.line}
	if err := s.line.promptly(ctx, 0, s.findHome); err != nil {
		p.Close()
		return nil, p.failed("open", err)
	}
	return p, nil
}

// OnHost opens a location on a cluster host.
func OnHost(ctx context.Context, c inventory.BackupCopy, h host.Host) (*Place, error) {
	at, err := c.Destination()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.To, err)
	}
	name := fmt.Sprintf("%s on %s", c.To, h.Name())
	client, err := host.Files(ctx, h)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	s := newServer(client, at.Dir, name)
	s.plain = true
	return &Place{name: name, files: s, onHost: true, explain: s.Explain, line: s.line}, nil
}

// failed prefixes an error with the location, unless it already starts with it.
func (p *Place) failed(verb string, err error) error {
	if strings.HasPrefix(err.Error(), p.name) {
		return err
	}
	return fmt.Errorf("%s: %s: %w", p.name, verb, p.explain(err))
}
