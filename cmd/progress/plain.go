package progress

import (
	"fmt"
	"io"
	"time"

	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
)

// plain shows a run as lines for people and log files.
type plain struct {
	out   io.Writer
	color bool
	lines bool              // show the output of long commands
	none  string            // the message for a run that changes nothing
	waits map[string]string // the last waiting message of each phase
}

// PlainEvents returns an event handler that prints plain lines, without a summary.
func PlainEvents(out io.Writer, verbose bool) func(phase.Event) {
	p := &plain{out: out, lines: verbose}
	p.begin(RunHead{})
	return p.event
}

// sent is how much a phase has sent; "" for one that sent nothing.
func sent(t *phase.Transfer) string {
	if t == nil {
		return ""
	}
	return fmt.Sprintf("  %s, %s", units.Bytes(t.Done), units.Rate(t.Rate))
}

// waitNoticeDelay is how long a phase runs before its waiting is shown.
const waitNoticeDelay = 2 * time.Second
