package haproxy

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// DrainScript drains a server and sets a timer that enables it again. Arguments: $1 timer
// name, $2 its delay in seconds, $3 askScript, $4 socket, $5 drain command, $6 enable
// command. The timer is set first, because the caller may die at any moment.
const DrainScript = `set -eu
systemctl stop "$1.timer" 2>/dev/null || :
systemd-run --quiet --collect --unit="$1" --on-active="$2" --timer-property=AccuracySec=1s perl -e "$3" "$4" "$6"
exec perl -e "$3" "$4" "$5"
`

// EnableScript reverts DrainScript. It takes the same arguments and ignores $2. It
// stops the timer only after HAProxy has accepted the command.
const EnableScript = `set -eu
answer=$(perl -e "$3" "$4" "$6")
if [ -n "$answer" ]; then
	echo "$answer" >&2
	exit 1
fi
systemctl stop "$1.timer" 2>/dev/null || :
`

// Drain takes the server out of the balancer for new connections. Existing
// connections stay open; "disable server" would cut them mid-request. Health
// checks continue. After expiry, a timer on the host enables the server again.
func (b Backend) Drain(ctx context.Context, h host.Host, server string, expiry time.Duration) error {
	return b.setServerState(ctx, h, DrainScript, server, expiry)
}

// Enable ends drain or maintenance mode for the server.
func (b Backend) Enable(ctx context.Context, h host.Host, server string) error {
	return b.setServerState(ctx, h, EnableScript, server, 0)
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
