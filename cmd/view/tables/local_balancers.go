package tables

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

func balancesLocally(st status.Status) bool {
	return slices.ContainsFunc(st.Hosts, func(h facts.Host) bool { return h.LocalBalancer })
}

// renderLocalBalancers has a row for each API server. A column for each node would not fit.
func renderLocalBalancers(out io.Writer, st status.Status) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "\nBACKEND\tUP IN LOCAL BALANCERS\tNOT ON") // Flush reports the error
	nodes := slices.DeleteFunc(slices.Clone(st.Hosts), func(h facts.Host) bool { return h.Role == inventory.RoleLoadBalancer })
	for _, master := range nodes {
		if master.Role != inventory.RoleControlPlane {
			continue
		}
		var not []string
		for _, h := range nodes {
			var s haproxy.Server
			if h.Backend != nil {
				s, _ = h.Backend.Server(master.Name)
			}
			if s.State != haproxy.Up {
				not = append(not, h.Name)
			}
		}
		_, _ = fmt.Fprintf(w, "%s\t%d of %d\t%s\n", master.Name, len(nodes)-len(not), len(nodes), format.OrDash(format.Some(not)))
	}
	return w.Flush()
}
