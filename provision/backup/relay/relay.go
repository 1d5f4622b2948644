// Package relay copies backups between masters over mutual TLS. It trusts etcd's
// CA, so any sender could already write to etcd. A connection carries one backup,
// limited to the sizes in its manifest. The copy appears once it is verified. The
// protocol cannot read a backup, and deletes none but a damaged copy that it replaces.
package relay

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/restorable"
)

const (
	// protocol is the ALPN name. It tells this service from others that use the same CA.
	protocol = "ha-install-backup/1"

	maxHelloBytes  = 2 << 20 // a manifest, in base64
	maxAnswerBytes = 64 << 10

	handshakeTimeout = 15 * time.Second
	idleTimeout      = time.Minute      // aborts an idle transfer
	verifyTimeout    = 20 * time.Minute // for the receiver to verify a copy
)

// hello is the sender's first message.
type hello struct {
	Directory string `json:"directory"`
	Manifest  []byte `json:"manifest"` // the file's raw bytes
	// Asks is set in place of the other fields, to learn the receiver's standing.
	Asks bool `json:"asks,omitempty"`
}

// answer is the receiver's reply, once to the hello and once at the end.
type answer struct {
	Kind kind   `json:"kind"`
	Err  string `json:"error,omitempty"`
	// Standing is the reply to a hello that asks.
	Standing *restorable.Standing `json:"standing,omitempty"`
}

type kind string

const (
	send    kind = "send"  // send the parts in order, with the manifest's sizes
	there   kind = "there" // an intact copy already exists
	done    kind = "done"
	refused kind = "refused"
)

// peerConn is a connection with a deadline for each step.
type peerConn struct {
	net.Conn
	r *bufio.Reader
}

func newPeerConn(c net.Conn) *peerConn { return &peerConn{c, bufio.NewReader(c)} }

func (l *peerConn) setTimeout(d time.Duration) { _ = l.SetDeadline(time.Now().Add(d)) }

func (l *peerConn) writeJSON(v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = l.Write(append(data, '\n'))
	return err
}

// readJSON reads one line of JSON of bounded length.
func (l *peerConn) readJSON(most int, v any) error {
	var data []byte
	for {
		piece, err := l.r.ReadSlice('\n')
		if data = append(data, piece...); len(data) > most {
			return fmt.Errorf("a line of more than %d bytes", most)
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil {
			return err
		}
		return json.Unmarshal(data, v)
	}
}

// handshake runs the TLS handshake and checks the negotiated protocol.
func handshake(ctx context.Context, c *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := c.HandshakeContext(ctx); err != nil {
		return err
	}
	if got := c.ConnectionState().NegotiatedProtocol; got != protocol {
		return fmt.Errorf("it speaks %q, want %q", got, protocol)
	}
	return nil
}

// Send copies a backup into a directory on the master at address. It returns true
// if an intact copy already existed. It presents cfg's certificate and verifies
// the peer's against the address.
func Send(ctx context.Context, address string, cfg *tls.Config, directory string, e backup.Entry) (there bool, err error) {
	manifest, err := os.ReadFile(filepath.Join(e.Path, backup.ManifestFile))
	if err != nil {
		return false, err
	}
	err = talk(ctx, address, cfg, func(l *peerConn) (err error) {
		there, err = sendBackup(l, hello{Directory: directory, Manifest: manifest}, e)
		return err
	})
	return there, err
}

// Ask returns what the master at address can restore by itself.
func Ask(ctx context.Context, address string, cfg *tls.Config) (restorable.Standing, error) {
	var a answer
	err := talk(ctx, address, cfg, func(l *peerConn) error {
		l.setTimeout(handshakeTimeout)
		if err := l.writeJSON(hello{Asks: true}); err != nil {
			return err
		}
		return l.readJSON(maxAnswerBytes, &a)
	})
	if err != nil {
		return restorable.Standing{}, err
	}
	if a.Standing == nil {
		return restorable.Standing{}, fmt.Errorf("%s: %w", address, &refusal{a.Err})
	}
	return *a.Standing, nil
}

// talk connects to a master for one exchange.
func talk(ctx context.Context, address string, cfg *tls.Config, exchange func(*peerConn) error) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	dialer := net.Dialer{Timeout: handshakeTimeout}
	raw, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	cfg = cfg.Clone()
	cfg.ServerName, cfg.NextProtos, cfg.MinVersion = host, []string{protocol}, tls.VersionTLS13
	c := tls.Client(raw, cfg)
	if err = handshake(ctx, c); err == nil {
		err = exchange(newPeerConn(c))
	}
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	return nil
}

func sendBackup(l *peerConn, h hello, e backup.Entry) (bool, error) {
	l.setTimeout(idleTimeout)
	if err := l.writeJSON(h); err != nil {
		return false, err
	}
	l.setTimeout(verifyTimeout) // the receiver first verifies an existing copy
	switch k, err := l.readAnswer(); {
	case err != nil:
		return false, err
	case k == there:
		return true, nil
	case k != send:
		return false, fmt.Errorf("it answered %q", k)
	}
	if sending := l.parts(e); sending != nil {
		if !errors.As(sending, new(*net.OpError)) {
			return false, sending // a local file error
		}
		l.setTimeout(handshakeTimeout)
		if _, err := l.readAnswer(); isRefusal(err) {
			return false, err // the receiver's reason for closing
		}
		return false, sending
	}
	l.setTimeout(verifyTimeout)
	k, err := l.readAnswer()
	if err == nil && k != done {
		err = fmt.Errorf("it answered %q", k)
	}
	return false, err
}

// parts sends every part except the manifest, which was in the hello.
func (l *peerConn) parts(e backup.Entry) error {
	for _, part := range e.Manifest.Parts() {
		if part == backup.ManifestFile {
			continue
		}
		if err := l.part(filepath.Join(e.Path, part), e.Manifest.Size(part)); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	return nil
}

func (l *peerConn) part(file string, size int64) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return l.pass(l, f, size)
}

// pass copies exactly size bytes, with a deadline for each chunk.
func (l *peerConn) pass(w io.Writer, r io.Reader, size int64) error {
	const piece = 1 << 20
	for left := size; left > 0; {
		l.setTimeout(idleTimeout)
		n, err := io.CopyN(w, r, min(left, piece))
		if left -= n; err != nil {
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("%d bytes less than the manifest says: %w", left, io.ErrUnexpectedEOF)
			}
			return err
		}
	}
	return nil
}

// refusal is the receiver's reason for rejecting a backup.
type refusal struct{ why string }

func (e *refusal) Error() string { return e.why }

func isRefusal(err error) bool {
	return errors.As(err, new(*refusal))
}

// PruneError means that the copy succeeded, but pruning older copies failed.
type PruneError struct{ Why string }

func (e *PruneError) Error() string { return "the copy was made; prune: " + e.Why }

func (l *peerConn) readAnswer() (kind, error) {
	var a answer
	if err := l.readJSON(maxAnswerBytes, &a); err != nil {
		return "", fmt.Errorf("no answer: %w", err)
	}
	if a.Kind == refused {
		return a.Kind, &refusal{a.Err}
	}
	if a.Err != "" {
		return a.Kind, &PruneError{a.Err}
	}
	return a.Kind, nil
}
