package fidelity

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/workflow/migrate/endpoint"
	"github.com/ha-install/ha-install/templates"
)

// Balancer returns the claims about a balancer of an installed cluster.
func Balancer() []Claim {
	return []Claim{
		{"an unused address has no connections", []string{"ss"}, func(ctx context.Context, s *Scene) string {
			out, end := s.query(ctx, endpoint.ConnectionsCommand(netip.MustParseAddr("192.0.2.1"))...)
			return fmt.Sprintf("%q %s", out, end)
		}, `"" done`},
		{"ss lists this login with its peer in the fourth column", []string{"ss"}, func(ctx context.Context, s *Scene) string {
			out, end := s.query(ctx, "ss", "--no-header", "--tcp", "--numeric", "state", "established", "sport", "=", ":22")
			fields := append(strings.Fields(out), "", "", "", "")
			_, err := netip.ParseAddrPort(fields[3])
			return fmt.Sprint(strings.HasSuffix(fields[2], ":22"), " ", err, " ", end)
		}, "true <nil> done"},
		{"HAProxy says whether it could work from a file", []string{"haproxy"}, func(ctx context.Context, s *Scene) string {
			s.put(ctx, scratch+"/bad.cfg", 0o644, "nonsense\n")
			check := func(file string) []string { return []string{"haproxy", "-c", "-f", file} }
			return s.ends(ctx, check("/etc/haproxy/haproxy.cfg"), check(scratch+"/bad.cfg"), check(scratch+"/none.cfg"))
		}, "done, exit 1, exit 1"},
		{"keepalived says whether it could work from a file", []string{"keepalived"}, func(ctx context.Context, s *Scene) string {
			s.put(ctx, scratch+"/bad.conf", 0o644, "nonsense\n")
			check := func(file string) []string { return []string{"keepalived", "--config-test", "--use-file", file} }
			return s.ends(ctx, check("/etc/keepalived/keepalived.conf"), check(scratch+"/bad.conf"), check(scratch+"/none.conf"))
		}, "done, exit 5, done"},
		{"HAProxy says of each API server how it is", []string{"perl"}, func(ctx context.Context, s *Scene) string {
			v, err := haproxy.Backend{Socket: templates.HAProxySocket, Name: templates.HAProxyBackend}.ReadState(ctx, s.Host)
			var all []string
			for _, server := range v.Servers {
				check := strings.Replace(server.Check, "L7OK 0", "L7OK 200", 1) // it has no code while a check is under way
				all = append(all, fmt.Sprint(server.Name, " ", server.State, " ", server.Well, " ", check))
			}
			return strings.Join(all, ", ") + ", " + seen(err)
		}, "cp-1 UP true L7OK 200, cp-2 UP true L7OK 200, cp-3 UP true L7OK 200, done"},
		{"a server that is drained gets nobody new until it is enabled, or by itself when it is forgotten", []string{"sh ... ha-install-haproxy"}, func(ctx context.Context, s *Scene) string {
			b := haproxy.Backend{Socket: templates.HAProxySocket, Name: templates.HAProxyBackend}
			states := func() (all string) {
				v, err := b.ReadState(ctx, s.Host)
				for _, server := range v.Servers {
					all += string(server.State) + " "
				}
				return all + seen(err)
			}
			var all []string
			note := func(err error) { all = append(all, seen(err), states()) }
			note(b.Drain(ctx, s.Host, "cp-3", time.Minute))
			note(b.Drain(ctx, s.Host, "cp-3", time.Minute)) // by a second run
			note(b.Enable(ctx, s.Host, "cp-3"))
			note(b.Enable(ctx, s.Host, "cp-3"))
			note(b.Drain(ctx, s.Host, "cp-3", time.Second))
			s.Pause(4 * time.Second)
			unknown := b.Drain(ctx, s.Host, "none", time.Second)
			return strings.Join(append(all, states(), seen(unknown), seen(b.Enable(ctx, s.Host, "none"))), ", ")
		}, "done, UP UP DRAINED done, done, UP UP DRAINED done, done, UP UP UP done, done, UP UP UP done, done, UP UP DRAINED done, UP UP UP done, lb-1: HAProxy: No such server., exit 1"},
		{"a server that is spared stays in use, and a host without HAProxy has nothing to do", []string{"sh ... ha-install-spare"}, func(ctx context.Context, s *Scene) string {
			b := haproxy.Backend{Socket: templates.HAProxySocket, Name: templates.HAProxyBackend}
			first, second := b.Spare(ctx, s.Host, "cp-3", time.Minute), b.Spare(ctx, s.Host, "cp-3", time.Second)
			v, err := b.ReadState(ctx, s.Host)
			server, _ := v.Server("cp-3")
			b.Socket = "/run/none.sock"
			return strings.Join([]string{seen(first), seen(second), seen(err), string(server.State), seen(b.Spare(ctx, s.Host, "cp-3", time.Second))}, ", ")
		}, "done, done, done, UP, done"},
		{"an admin socket that is not there", []string{"perl"}, func(ctx context.Context, s *Scene) string {
			_, err := haproxy.Backend{Socket: "/run/none.sock", Name: templates.HAProxyBackend}.ReadState(ctx, s.Host)
			return seen(err)
		}, "exit 1"},
		{"a balancer listens for a router ID that it does not have yet, and hears its own peers alone", []string{"perl ... 1.5"}, func(ctx context.Context, s *Scene) string {
			var said []string
			for _, id := range []int{51, 52} {
				c := *s.Cluster
				c.Spec.LoadBalancer.VirtualRouterID = id
				report := preflight.Run(ctx, &c, map[string]host.Reader{s.Host.Name(): s.Host}, preflight.Options{})
				for _, f := range report.Findings {
					if f.Check == preflight.CheckVirtualRouterID {
						said = append(said, fmt.Sprint(f.Severity, ": ", f.Seen))
					}
				}
			}
			return strings.Join(said, ", ")
		}, "ok: 51, in use by this cluster, ok: nobody else announced 52 within 1.5s"},
		{"HAProxy is reloaded in its place", []string{"systemctl reload-or-restart", "systemctl show --property ActiveState"}, func(ctx context.Context, s *Scene) string {
			ended := s.ends(ctx, []string{"systemctl", "reload-or-restart", "haproxy.service"})
			s.Pause(3 * time.Second) // it may say "reloading" for an instant, which counts as running
			return ended + ", " + s.answers(ctx, activeState("haproxy"), loadState("haproxy.service"))
		}, "done, active, loaded"},
		{"the endpoint is on one balancer, and leads to an API server", []string{"ip"}, func(ctx context.Context, s *Scene) string {
			holders := 0
			for _, ih := range s.Cluster.Balancers() {
				h := s.Dial(ih.Name)
				out, err := h.Query(ctx, "ip", "-oneline", "address", "show", "to", s.Cluster.Spec.Endpoint.Host)
				h.Close()
				if err != nil {
					return seen(err)
				}
				if strings.TrimSpace(string(out)) != "" {
					holders++
				}
			}
			conn, err := s.Host.DialContext(ctx, "tcp", s.Cluster.Spec.Endpoint.Host+":6443")
			if err == nil {
				conn.Close()
			}
			return fmt.Sprint(holders, " ", seen(err))
		}, "1 done"},
	}
}
