package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/pkg/sftp"
)

// FileServer is an SFTP client that detects a hung server.
type FileServer struct {
	*sftp.Client
	owed *owed
	end  func()
}

// newFileServer starts a client on an SFTP server's output and input. It calls abort,
// which must close the connection, when a request stays unanswered for patience.
func newFileServer(r io.Reader, w io.WriteCloser, patience time.Duration, abort func(error)) (*FileServer, error) {
	o := newOwed(patience, abort)
	c, err := sftp.NewClientPipe(answering{r, o}, asking{w, o}, sftp.UseConcurrentWrites(true), sftp.MaxConcurrentRequestsPerFile(sftpInFlight))
	if err != nil {
		return nil, err
	}
	return &FileServer{Client: c, owed: o, end: func() {}}, nil
}

// withClose returns a handle on the same client whose Close calls end.
func (f *FileServer) withClose(end func()) *FileServer {
	return &FileServer{Client: f.Client, owed: f.owed, end: end}
}

// Fill copies src to dst with concurrent requests. The caller must sync the last chunk to
// make it durable.
func (f *FileServer) Fill(dst *sftp.File, src io.Reader) error { return fill(f.Client, dst, src) }

// ReadAhead reads a file with concurrent requests, to avoid a round trip every 32 KiB.
func (f *FileServer) ReadAhead(name string) (io.ReadCloser, error) {
	file, err := f.Open(name)
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, err := file.WriteTo(w)
		w.CloseWithError(err)
	}()
	return &reading{PipeReader: r, file: file, ended: ended}, nil
}

type reading struct {
	*io.PipeReader
	file  *sftp.File
	ended chan struct{}
}

func (r *reading) Close() error {
	r.PipeReader.Close()
	<-r.ended // the copy stops at its next write, or with the connection
	return r.file.Close()
}

// Explain adds the cause to an error of this client if the server had stopped answering.
func (f *FileServer) Explain(err error) error { return f.owed.explain(err) }

// Close closes a connection that DialFiles opened. A host's own connection stays open.
func (f *FileServer) Close() error {
	f.end()
	return nil
}

// DialFiles opens sshd's SFTP subsystem as cfg's user. It runs no command, so an SFTP-only
// account works. It verifies the host key and returns the same errors as Dial. The
// connection closes when ctx ends or the machine stops answering.
func DialFiles(ctx context.Context, cfg Config) (*FileServer, error) {
	cfg.Sudo = new(bool)
	h := &SSH{cfg: cfg.withDefaults()}
	l, err := h.link(ctx)
	if err != nil {
		return nil, err
	}
	c, err := h.sftpClient(ctx, l)
	if err != nil {
		h.Close()
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { h.Close() })
	return c.withClose(func() { stop(); h.Close() }), nil
}

// errNoFiles means that a host has no SFTP, for example a simulated one.
var errNoFiles = errors.New("the host has no SFTP")

// Files opens SFTP as root over the host's own connection. It bypasses the lock's fence
// and ReadOnly. Use it only for files that belong to no operation and do not affect the
// cluster.
func Files(ctx context.Context, h Host) (*FileServer, error) {
	f, ok := h.(interface {
		SFTP(context.Context) (*FileServer, error)
	})
	if !ok {
		return nil, errNoFiles
	}
	return f.SFTP(ctx)
}

// Open streams a file from a host, so the file may exceed local memory. Without SFTP it
// reads the whole file first.
func Open(ctx context.Context, h Host, name string) (io.ReadCloser, error) {
	s, err := Files(ctx, h)
	if errors.Is(err, errNoFiles) {
		data, err := h.ReadFile(ctx, name)
		return io.NopCloser(bytes.NewReader(data)), err
	}
	if err != nil {
		return nil, err
	}
	r, err := s.ReadAhead(name)
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("%s: read %s: %w", h.Name(), name, s.Explain(err))
	}
	return &opened{r, s, h.Name() + ": read " + name}, nil
}

type opened struct {
	io.ReadCloser
	of   *FileServer
	what string
}

// Read flattens errors, so that callers do not mistake them for errors of the destination host.
func (o *opened) Read(p []byte) (int, error) {
	n, err := o.ReadCloser.Read(p)
	if err != nil && err != io.EOF { // a wrapped EOF is a failure
		err = fmt.Errorf("%s: %v", o.what, o.of.Explain(err))
	}
	return n, err
}

func (o *opened) Close() error { return errors.Join(o.ReadCloser.Close(), o.of.Close()) }

func (r readOnly) SFTP(ctx context.Context) (*FileServer, error) { return Files(ctx, r.Host) }

// SFTP implements Files for this host.
func (h *SSH) SFTP(ctx context.Context) (*FileServer, error) {
	l, err := h.link(ctx)
	if err != nil {
		return nil, err
	}
	c, err := h.sftpClient(ctx, l)
	if err != nil {
		return nil, err
	}
	return c.FileServer, nil
}
