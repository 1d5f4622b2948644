package haproxy

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh *.pl
var scripts embed.FS

var drainScript = shell.Script(scripts, "haproxy/drain.sh", nil)
var enableScript = shell.Script(scripts, "haproxy/enable.sh", nil)

// Drain takes the server out of the balancer for new connections. Existing
// connections stay open; "disable server" would cut them mid-request. Health
// checks continue. After expiry, a timer on the host enables the server again.
func (b Backend) Drain(ctx context.Context, h host.Host, server string, expiry time.Duration) error {
	return b.setServerState(ctx, h, drainScript, server, expiry)
}

// Enable ends drain or maintenance mode for the server.
func (b Backend) Enable(ctx context.Context, h host.Host, server string) error {
	return b.setServerState(ctx, h, enableScript, server, 0)
}

func (b Backend) setServerState(ctx context.Context, h host.Host, script, server string, expiry time.Duration) error {
	state := func(s string) string { return fmt.Sprintf("set server %s/%s state %s", b.Name, server, s) }
	out, err := h.Run(ctx, host.Command{Argv: []string{"sh", "-c", script, "ha-install-haproxy",
		timer(server), strconv.Itoa(int(expiry.Seconds())), askScript, b.Socket, state("drain"), state("ready")}})
	if err != nil {
		return err
	}
	if answer := strings.TrimSpace(string(out)); answer != "" { // HAProxy prints nothing on success
		return fmt.Errorf("%s: HAProxy: %w", h.Name(), errors.New(answer))
	}
	return nil
}

// timer names the systemd unit that enables a server again. It must not look like a step's unit.
func timer(server string) string { return "enable-" + server + "-by-ha-install" }
