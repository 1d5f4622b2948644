package host

import (
	"context"
	"errors"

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

func (r readOnly) SFTP(ctx context.Context) (*sftpio.FileServer, error) { return Files(ctx, r.Host) }
