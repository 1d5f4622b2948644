// Package relay copies backups between masters over mutual TLS. It trusts etcd's
// CA, so any sender could already write to etcd. A connection carries one backup,
// limited to the sizes in its manifest. The copy appears once it is verified. The
// protocol cannot read or delete anything.
package relay

import (
	"bufio"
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
)

const (
	// protocol is the ALPN name. It tells this service from others that use the same CA.
	protocol = "ha-install-backup/1"

	mostHello  = 2 << 20 // a manifest, in base64
	mostAnswer = 64 << 10

	shakeHands = 15 * time.Second
	silence    = time.Minute      // aborts an idle transfer
	proving    = 20 * time.Minute // for the receiver to verify a copy
)

// hello is the sender's first message.
type hello struct {
	Directory string `json:"directory"`
	Manifest  []byte `json:"manifest"` // the file's raw bytes
}

// answer is the receiver's reply, once to the hello and once at the end.
type answer struct {
	Kind kind   `json:"kind"`
	Err  string `json:"error,omitempty"`
}

type kind string

const (
	send    kind = "send"  // send the parts in order, with the manifest's sizes
	there   kind = "there" // an intact copy already exists
	done    kind = "done"
	refused kind = "refused"
)

// line is a connection with a deadline for each step.
type line struct {
	net.Conn
	r *bufio.Reader
}

func newLine(c net.Conn) *line { return &line{c, bufio.NewReader(c)} }

func (l *line) patience(d time.Duration) { _ = l.SetDeadline(time.Now().Add(d)) }

func (l *line) say(v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = l.Write(append(data, '\n'))
	return err
}

// hear reads one line of JSON of bounded length.
func (l *line) hear(most int, v any) error {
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

// shake runs the TLS handshake and checks the negotiated protocol.
func shake(ctx context.Context, c *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, shakeHands)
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
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false, err
	}
	dialer := net.Dialer{Timeout: shakeHands}
	raw, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return false, err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	cfg = cfg.Clone()
	cfg.ServerName, cfg.NextProtos, cfg.MinVersion = host, []string{protocol}, tls.VersionTLS13
	c := tls.Client(raw, cfg)
	if err := shake(ctx, c); err != nil {
		return false, fmt.Errorf("%s: %w", address, err)
	}
	there, err = converse(newLine(c), hello{directory, manifest}, e)
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", address, err)
	}
	return there, err
}

func converse(l *line, h hello, e backup.Entry) (bool, error) {
	l.patience(silence)
	if err := l.say(h); err != nil {
		return false, err
	}
	l.patience(proving) // the receiver first verifies an existing copy
	switch k, err := l.answered(); {
	case err != nil:
		return false, err
	case k == there:
		return true, nil
	case k != send:
		return false, fmt.Errorf("it answered %q", k)
	}
	if sending := l.parts(e); sending != nil {
		var network *net.OpError
		if !errors.As(sending, &network) {
			return false, sending // a local file error
		}
		l.patience(shakeHands)
		if _, err := l.answered(); isRefusal(err) {
			return false, err // the receiver's reason for closing
		}
		return false, sending
	}
	l.patience(proving)
	k, err := l.answered()
	if err == nil && k != done {
		err = fmt.Errorf("it answered %q", k)
	}
	return false, err
}

// parts sends every part except the manifest, which was in the hello.
func (l *line) parts(e backup.Entry) error {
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

func (l *line) part(file string, size int64) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return l.pass(l, f, size)
}

// pass copies exactly size bytes, with a deadline for each chunk.
func (l *line) pass(w io.Writer, r io.Reader, size int64) error {
	const piece = 1 << 20
	for left := size; left > 0; {
		l.patience(silence)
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
	var r *refusal
	return errors.As(err, &r)
}

// UntidyError means that the copy succeeded, but pruning older copies failed.
type UntidyError struct{ Why string }

func (e *UntidyError) Error() string { return "the copy was made; prune: " + e.Why }

func (l *line) answered() (kind, error) {
	var a answer
	if err := l.hear(mostAnswer, &a); err != nil {
		return "", fmt.Errorf("no answer: %w", err)
	}
	if a.Kind == refused {
		return a.Kind, &refusal{a.Err}
	}
	if a.Err != "" {
		return a.Kind, &UntidyError{a.Err}
	}
	return a.Kind, nil
}
