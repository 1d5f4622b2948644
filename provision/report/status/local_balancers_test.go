package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

func TestLocalBalancers(t *testing.T) {
	up := func(n int) haproxy.Server {
		return haproxy.Server{Name: fmt.Sprint("cp-", n), Address: fmt.Sprint("192.0.2.", n), State: haproxy.Up}
	}
	down := func(check string) haproxy.Server {
		s := up(3)
		s.State, s.Check = haproxy.Down, check
		return s
	}
	moved := up(3)
	moved.Address = "192.0.2.99"
	const stale = "the local balancer has a stale list of masters: "
	for _, row := range []struct {
		name    string
		workers int
		others  []haproxy.Server // beside cp-1 and cp-2
		text    string
		command advice.Command
	}{
		{"all masters are up", 1, []haproxy.Server{up(3)}, "", advice.Command{}},
		{"a master is missing", 1, nil, "w-1: " + stale + "it lacks cp-3", facts.Apply},
		{"a removed master is listed", 1, []haproxy.Server{up(3), up(4)}, "w-1: " + stale + "it has cp-4, which the inventory lacks", facts.Apply},
		{"a master has its former address", 1, []haproxy.Server{moved}, "w-1: " + stale + "it has cp-3 at 192.0.2.99", facts.Apply},
		{"the CA is a former one", 1, []haproxy.Server{down("L6RSP: SSL handshake failure")}, "w-1: the local balancer does not trust the certificate of cp-3", facts.Apply},
		{"a firewall hides a master", 1, []haproxy.Server{down("L4TOUT")}, "w-1: the local balancer has cp-3 DOWN", facts.Preflight},
		{"200 nodes share one line", 200, nil, "w-1, w-2, w-3, w-4, w-5 and 195 more: " + stale + "it lacks cp-3", facts.Apply},
	} {
		t.Run(row.name, func(t *testing.T) {
			st := healthyStatus(func(st *Status) {
				for i := range st.Hosts {
					st.Hosts[i].Address = up(i + 1).Address
				}
				for i := range row.workers {
					st.Hosts = append(st.Hosts, facts.Host{
						Name: fmt.Sprint("w-", i+1), Role: inventory.RoleWorker, SSH: facts.OK, LocalBalancer: true,
						Backend: &haproxy.View{Servers: append([]haproxy.Server{up(1), up(2)}, row.others...)},
					})
				}
			})
			if row.text == "" {
				if len(st.Problems)+len(st.Causes) > 0 {
					t.Errorf("problems %q, causes %+v", st.Problems, st.Causes)
				}
				return
			}
			if len(st.Problems) != 1 || !strings.HasPrefix(st.Problems[0], row.text) || !strings.Contains(st.Problems[0], row.command.String()) {
				t.Errorf("problems %q", st.Problems)
			}
			if len(st.Causes) != 1 || !strings.HasPrefix(st.Causes[0].Text, row.text) || st.Causes[0].command != row.command {
				t.Errorf("causes %+v", st.Causes)
			}
		})
	}
}
