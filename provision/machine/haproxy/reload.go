package haproxy

import _ "embed"

//go:embed supervise.pl
var supervisor string

// SuperviseScript starts the Perl program $1 as a unit, if HAProxy runs. It returns once that has
// connected to the socket $2. The program comes from a variable, because systemd expands arguments.
const SuperviseScript = `[ -S "$2" ] || exit 0
exec systemd-run --quiet --collect --service-type=forking --description='ha-install: watches the previous HAProxy' \
	--setenv=PROGRAM="$1" perl -e 'eval join q(), @ENV{PROGRAM}; 1' "$2" "$3"
`

// SuperviseCommand returns what to run just before a reload.
//
// The old process keeps its clients, so no request or watch is cut, but it stops its health checks.
// Until its last client has left, the new process's checks apply to them too.
func (b Backend) SuperviseCommand() []string {
	return []string{"sh", "-c", SuperviseScript, "ha-install-supervise", supervisor, b.Socket, b.Name}
}
