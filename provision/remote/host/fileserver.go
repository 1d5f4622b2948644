package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ha-install/ha-install/provision/remote/sftpio"
)

// errNoFiles means that a host has no SFTP, for example a simulated one.
var errNoFiles = errors.New("the host has no SFTP")

// Files opens SFTP as root over the host's own connection. It bypasses the lock's fence
// and ReadOnly. Use it only for files that belong to no operation and do not affect the
// cluster.
func Files(ctx context.Context, h Host) (*sftpio.FileServer, error) {
	f, ok := h.(interface {
		SFTP(context.Context) (*sftpio.FileServer, error)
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
	of   *sftpio.FileServer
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

func (r readOnly) SFTP(ctx context.Context) (*sftpio.FileServer, error) { return Files(ctx, r.Host) }
