package haproxy

import (
	_ "embed"

	"github.com/ha-install/ha-install/provision/base/shell"
)

//go:embed supervise.pl
var supervisor string

var superviseScript = shell.Script(scripts, "haproxy/supervise.sh", nil)

// SuperviseCommand returns what to run just before a reload.
//
// The old process keeps its clients, so no request or watch is cut, but it stops its health checks.
// Until its last client has left, the new process's checks apply to them too.
func (b Backend) SuperviseCommand() []string {
	return []string{"sh", "-c", superviseScript, "ha-install-supervise", supervisor, b.Socket, b.Name}
}
