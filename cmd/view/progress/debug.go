package progress

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// DebugTo logs every remote command of the verb c to out.
func DebugTo(c *cobra.Command, out io.Writer) {
	var mu sync.Mutex
	c.SetContext(host.WithTracer(c.Context(), func(t host.Trace) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintln(out, debugLine(t))
	}))
}

// debugLine formats a remote command with its host, duration, exit code and byte
// counts. It never shows the command's input or output.
func debugLine(t host.Trace) string {
	end := fmt.Sprintf("exit %d", t.Code)
	if t.Err != nil {
		end = "no exit"
	}
	line := fmt.Sprintf("%s  debug    %-8s %8s  %-7s  in %-7s out %-7s  %s", t.Began.Local().Format("15:04:05.000"), t.Host,
		t.Took.Round(time.Millisecond), end, units.Bytes(t.In), units.Bytes(t.Out), host.Brief(t.Argv))
	if t.Err != nil {
		line += ": " + format.FirstLine(t.Err.Error())
	}
	return line
}
