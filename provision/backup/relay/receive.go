package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/restorable"
)

// Receiver accepts backup copies from other masters.
type Receiver struct {
	Cluster     string
	CASHA256    string   // fingerprint of the cluster's CA set; "" if unknown
	Directories []string // the allowed destinations
	Root        string   // prefix for Directories; "" on a master
	// MakeSpace is called before a copy of that size is written. An error refuses the copy.
	MakeSpace func(ctx context.Context, store backup.Store, size int64) error
	// Standing judges this master's own backups and log.
	Standing func(context.Context) (restorable.Standing, error)
	// Took is called after each verified copy, to apply retention.
	Took func(context.Context, backup.Store, backup.Entry) error
}

// maxPartBytes is a part's size limit in bytes, well above etcd's 8 GiB quota.
const maxPartBytes = 64 << 30

// lingerTimeout is how long a rejected sender's data is drained, so that it can read the reason.
const lingerTimeout = 5 * time.Second

// Serve receives one backup from a connection. cfg holds this master's certificate
// and, in ClientCAs, the only CA trusted for senders.
func (r Receiver) Serve(ctx context.Context, raw net.Conn, cfg *tls.Config) error {
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	cfg = cfg.Clone()
	cfg.NextProtos, cfg.MinVersion, cfg.ClientAuth = []string{protocol}, tls.VersionTLS13, tls.RequireAndVerifyClientCert
	c := tls.Server(raw, cfg)
	if err := handshake(ctx, c); err != nil {
		return fmt.Errorf("%s: %w", raw.RemoteAddr(), err)
	}
	l := newPeerConn(c)
	l.setTimeout(idleTimeout)
	a, err := r.reply(ctx, l)
	if err != nil {
		if a.Err = err.Error(); a.Kind != done {
			a.Kind = refused
		}
		a.Err = a.Err[:min(len(a.Err), maxAnswerBytes/8)] // allow for JSON escaping
	}
	l.setTimeout(idleTimeout)
	saying := l.writeJSON(a)
	if a.Kind == refused && saying == nil && c.CloseWrite() == nil {
		l.setTimeout(lingerTimeout)
		_, _ = io.Copy(io.Discard, l.r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", raw.RemoteAddr(), err)
	}
	return saying
}

// reply does what the hello asks for, and returns the last answer.
func (r Receiver) reply(ctx context.Context, l *peerConn) (answer, error) {
	var h hello
	if err := l.readJSON(maxHelloBytes, &h); err != nil {
		return answer{}, err
	}
	if !h.Asks {
		end, err := r.receive(ctx, l, h)
		return answer{Kind: end}, err
	}
	standing, err := r.Standing(ctx)
	if err != nil {
		return answer{}, err
	}
	return answer{Kind: done, Standing: &standing}, nil
}

func (r Receiver) receive(ctx context.Context, l *peerConn, h hello) (kind, error) {
	m, err := r.checkHello(h)
	if err != nil {
		return "", err
	}
	store := backup.In(filepath.Join(r.Root, h.Directory), r.Cluster)
	if e, is := store.Named(backup.Name(m.Time)); is {
		if intact, err := r.keepIfIntact(ctx, store, e, m); intact || err != nil {
			return there, err
		}
	}
	if err := store.SweepOlder(abandonedAfter); err != nil {
		return "", err
	}
	if err := r.MakeSpace(ctx, store, m.Bytes()); err != nil {
		return "", err
	}
	d, err := store.Receive(m)
	if err != nil {
		return "", err
	}
	defer d.Close()
	if err := l.writeJSON(answer{Kind: send}); err != nil {
		return "", err
	}
	for _, part := range m.Parts() {
		if part == backup.ManifestFile {
			err = d.WritePartBytes(ctx, part, h.Manifest)
		} else {
			err = l.receivePart(ctx, d, part, m.Size(part))
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", part, err)
		}
	}
	report, err := d.Accept(ctx, backup.Expected{Cluster: r.Cluster, CASHA256: r.CASHA256})
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		return "", err
	}
	if r.Took != nil {
		err = r.Took(ctx, store, backup.Read(report.Path))
	}
	return done, err
}

// abandonedAfter is the age after which a hidden directory counts as abandoned. Another
// machine may upload into the same store without taking the lock.
const abandonedAfter = 24 * time.Hour

// checkHello parses the manifest and checks that the copy is acceptable. The receiver
// derives all file and directory names itself and trusts none from the sender.
func (r Receiver) checkHello(h hello) (backup.Manifest, error) {
	m, err := backup.ParseManifest(h.Manifest)
	switch {
	case err != nil:
		return m, fmt.Errorf("its manifest: %w", err)
	case !slices.Contains(r.Directories, h.Directory):
		return m, fmt.Errorf("%q is not a directory for copies on this master\nrun: ha-install backup schedule INVENTORY, so that all masters have the same configuration", h.Directory)
	case m.Cluster != r.Cluster:
		return m, fmt.Errorf("it belongs to cluster %q, but this master belongs to %s", m.Cluster, r.Cluster)
	case r.CASHA256 != "" && m.CASHA256 != r.CASHA256:
		return m, errors.New("it belongs to another cluster with the same name: the CA differs")
	}
	if !backup.IsName(backup.Name(m.Time)) {
		return m, fmt.Errorf("%s is not a valid backup time", m.Time)
	}
	for _, part := range m.Parts() {
		if n := m.Size(part); part != backup.ManifestFile && (n <= 0 || n > maxPartBytes) {
			return m, fmt.Errorf("%s has an invalid size of %d bytes", part, n)
		}
	}
	return m, nil
}

// keepIfIntact verifies an existing copy, and removes it if it is damaged. Another backup of that name is an error.
func (r Receiver) keepIfIntact(ctx context.Context, store backup.Store, e backup.Entry, m backup.Manifest) (bool, error) {
	if e.Err == nil && e.Manifest.Digest != m.Digest {
		return false, fmt.Errorf("%s holds another backup; nothing was overwritten", e.Path)
	}
	report, err := backup.Verify(ctx, e.Path, backup.Expected{Cluster: r.Cluster, CASHA256: r.CASHA256})
	if err != nil || report.Whole {
		return report.Whole, err
	}
	return false, store.Discard(e)
}

func (l *peerConn) receivePart(ctx context.Context, d *backup.Draft, part string, size int64) error {
	return d.WritePart(ctx, part, &exactReader{l: l, left: size})
}

// exactReader reads a fixed number of bytes, with an idle timeout.
type exactReader struct {
	l    *peerConn
	left int64
}

func (e *exactReader) Read(p []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}
	e.l.setTimeout(idleTimeout)
	n, err := e.l.r.Read(p[:min(int64(len(p)), e.left)])
	e.left -= int64(n)
	if errors.Is(err, io.EOF) && e.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
