package haproxy

import (
	"context"
	_ "embed"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed spare.pl
var sparer string

var spareScript = shell.Script(scripts, "haproxy/spare.sh", nil)

// Spare protects the clients of a server that will close its port before it finishes their requests.
// HAProxy would mark it down and cut them. So once the server is drained, or says that it shuts down,
// its checks rest. They resume when its port opens again, its host is silent, its drain ends, or
// limit has passed.
func (b Backend) Spare(ctx context.Context, h host.Host, server string, limit time.Duration) error {
	_, err := h.Run(ctx, host.Command{Argv: []string{"sh", "-c", spareScript, "ha-install-spare",
		sparer, "spare-" + server + "-by-ha-install", b.Socket, b.Name + "/" + server, strconv.Itoa(int(limit.Seconds()))}})
	return err
}
