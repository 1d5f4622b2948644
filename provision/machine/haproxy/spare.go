package haproxy

import (
	"context"
	_ "embed"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed spare.pl
var sparer string

// SpareScript starts the Perl program $1 as the unit $2, if HAProxy has the socket $3. $4 is the
// server, and $5 the limit in seconds. However the program ends, systemd runs it once more, to
// resume the checks. It comes from a variable, because systemd expands arguments.
const SpareScript = `[ -S "$3" ] || exit 0
systemctl stop "$2.service" 2>/dev/null
program='eval(join q(), @ENV{PROGRAM}) or die'
exec systemd-run --quiet --collect --unit="$2" --description="ha-install: waits for the clients of $4" \
	--setenv=PROGRAM="$1" --setenv=SOCKET="$3" --setenv=SERVER="$4" \
	--property="ExecStopPost=$(command -v perl) -e '$program'" perl -e "$program" "$5"
`

// Spare protects the clients of a server that will close its port before it finishes their requests.
// HAProxy would mark it down and cut them. So once the server is drained, or says that it shuts down,
// its checks rest. They resume when its port opens again, its host is silent, its drain ends, or
// limit has passed.
func (b Backend) Spare(ctx context.Context, h host.Host, server string, limit time.Duration) error {
	_, err := h.Run(ctx, host.Command{Argv: []string{"sh", "-c", SpareScript, "ha-install-spare",
		sparer, "spare-" + server + "-by-ha-install", b.Socket, b.Name + "/" + server, strconv.Itoa(int(limit.Seconds()))}})
	return err
}
