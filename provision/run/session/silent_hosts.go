package session

import (
	"net"
	"os"
	"slices"
	"sync/atomic"

	"github.com/ha-install/ha-install/inventory"
)

// silentHosts is shared by a session and its subsets.
type silentHosts struct {
	hosts atomic.Pointer[[]inventory.Host]
}

// TakeForSilent makes etcd's probes time out at once for hosts that have just been silent on every port, until the next
// call. Other probes still reach them, and one must precede each change that depends on their silence.
func (s *Session) TakeForSilent(hosts []inventory.Host) { s.silent.hosts.Store(&hosts) }

// timeout returns the error that a connection to the address would end with, or nil if it must be tried.
func (l *silentHosts) timeout(network, address string) error {
	ip, _, _ := net.SplitHostPort(address) // the dial reports an invalid one
	hosts := l.hosts.Load()
	if hosts == nil || !slices.ContainsFunc(*hosts, func(ih inventory.Host) bool { return ih.IP().String() == ip }) {
		return nil
	}
	return &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
}
