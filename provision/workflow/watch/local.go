package watch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
)

// Master is the machine from which a watcher looks.
type Master interface {
	host.Reader
	Holder(ctx context.Context) (*host.BusyError, error)
}

// localMaster reads files and dials without starting a process.
type localMaster struct{ host.Host }

// Local returns the machine that this process runs on.
func Local(name string) Master { return localMaster{sshhost.Local(name)} }

func (localMaster) ReadFile(_ context.Context, path string) ([]byte, error) { return os.ReadFile(path) }

// DialContext reports a neighbour that does not answer ARP as it does any other silent host.
func (localMaster) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if errors.Is(err, syscall.EHOSTUNREACH) {
		return nil, fmt.Errorf("no route to %s: %w", address, os.ErrDeadlineExceeded)
	}
	return conn, err
}
