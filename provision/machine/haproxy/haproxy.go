// Package haproxy reads a running HAProxy's state, and drains and enables its
// servers, through the admin socket.
package haproxy

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Backend is one backend of the HAProxy on a host.
type Backend struct {
	Socket string // path of the admin socket, which only root may use
	Name   string
}

var askScript = shell.Script(scripts, "haproxy/ask.pl", nil)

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
