package cmd

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/session"
)

// connect connects to all hosts of an inventory.
func connect(c *cobra.Command, cluster *inventory.Cluster, base string) *session.Session {
	return session.Connect(c.Context(), cluster, base, aloud(c.ErrOrStderr(), session.SSH))
}

// lateDial is how long a dial may take before it is reported.
const lateDial = 3 * time.Second

// aloud wraps dial to report slow connections. Otherwise the screen stays empty
// until a dead host times out.
func aloud(out io.Writer, dial session.Dial) session.Dial {
	var mu sync.Mutex
	return func(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (host.Host, error) {
		late := time.AfterFunc(lateDial, func() {
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprintf(out, "%s: no SSH connection yet, waiting\n", h.Name)
		})
		defer late.Stop()
		return dial(ctx, c, h, baseDir)
	}
}
