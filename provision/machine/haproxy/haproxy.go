// Package haproxy reads a running HAProxy's state, and drains and enables its
// servers, through the admin socket.
package haproxy

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// Backend is one backend of the HAProxy on a host.
type Backend struct {
	Socket string // path of the admin socket, which only root may use
	Name   string
}

// askScript sends one line to a socket and prints the reply. It uses Perl because perl-base is
// the only Unix socket client on a minimal Debian or Ubuntu. It avoids "$" and "%", which
// systemd would expand in a timer's command. The alarm guards against a hanging HAProxy.
const askScript = `use Socket; use POSIX ();
alarm 3;
socket(S, PF_UNIX, SOCK_STREAM, 0) && connect(S, pack_sockaddr_un(shift @ARGV)) or POSIX::perror("the admin socket of HAProxy"), exit 1;
syswrite S, shift(@ARGV) . chr(10);
print while <S>;
`

// adminCommand returns the argv that sends the given admin commands.
func (b Backend) adminCommand(orders ...string) []string {
	return []string{"perl", "-e", askScript, b.Socket, strings.Join(orders, "; ")}
}

// ReadState reads the backend's state in one round trip.
func (b Backend) ReadState(ctx context.Context, h host.Reader) (View, error) {
	// "show stat" hides a drain while the server is down; "show servers state" does not.
	out, err := h.Query(ctx, b.adminCommand("show info", "show servers state "+b.Name, "show stat")...)
	if err != nil {
		return View{}, err
	}
	return Parse(out, b.Name)
}
