package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/user"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Connect connects to all hosts of an inventory.
func Connect(c *cobra.Command, cluster *inventory.Cluster, base string) *session.Session {
	return ConnectPastLost(c, cluster, base, nil)
}

// ConnectPastLost is Connect, but waits only briefly for the named hosts.
func ConnectPastLost(c *cobra.Command, cluster *inventory.Cluster, base string, lost []string) *session.Session {
	dial := Dial(c.Context())
	if len(lost) > 0 {
		dial = pastLost(lost, dial)
	}
	s := session.Connect(c.Context(), cluster, base, reportSlowDials(c.ErrOrStderr(), dial))
	s.Log = c.ErrOrStderr()
	s.Operation.Version = c.Root().Version // a plan, too, takes only this release from a bundle
	return s
}

// slowDial is how long a dial may take before it is reported.
const slowDial = 3 * time.Second

// reportSlowDials wraps dial to report slow connections. Otherwise the screen stays empty
// until a dead host times out.
func reportSlowDials(out io.Writer, dial session.Dial) session.Dial {
	var mu sync.Mutex
	slow := 0
	return func(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (host.Host, error) {
		late := time.AfterFunc(slowDial, func() {
			mu.Lock()
			defer mu.Unlock()
			switch slow++; {
			case slow <= format.Few:
				fmt.Fprintf(out, "%s: no SSH connection yet, waiting\n", h.Name)
			case slow == format.Few+1:
				fmt.Fprintln(out, "waiting for more hosts")
			}
		})
		defer late.Stop()
		return dial(ctx, c, h, baseDir)
	}
}

// Operation describes this run for the cluster lock and the journal.
func Operation(c *cobra.Command, cluster *inventory.Cluster, args []string) session.Operation {
	return session.Operation{
		Command:  commandLine(c, args),
		Operator: operator(), Version: c.Root().Version, InventorySHA256: cluster.SHA256(),
		ExitCode: func(err error) int { return exitcode.OfRun(c.Context(), err) },
	}
}

// ConnectToChange connects to the hosts for a verb that changes them.
func ConnectToChange(c *cobra.Command, cluster *inventory.Cluster, base string, args []string) (*session.Session, error) {
	s, err := session.ConnectToChange(c.Context(), cluster, base, reportSlowDials(c.ErrOrStderr(), Dial(c.Context())))
	if err != nil {
		return nil, err
	}
	s.Operation, s.Log = Operation(c, cluster, args), c.ErrOrStderr()
	return s, nil
}

// WithLocalProbes lets w probe hosts and the endpoint from this machine too.
func WithLocalProbes(w session.Workflow) session.Workflow {
	open := w.Open
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		s.Operator = LocalDialer(ctx)
		return open(ctx, s)
	}
	return w
}

// operator returns "user@machine", with a placeholder for an unknown part.
func operator() string {
	name, machine := "somebody", "somewhere"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if h, err := os.Hostname(); err == nil {
		machine = h
	}
	return name + "@" + machine
}
