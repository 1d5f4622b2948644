package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/templates"
)

const (
	haproxyUnit   = "haproxy.service"
	haproxyConfig = "/etc/haproxy/haproxy.cfg"
	haproxySocket = "/run/haproxy/admin.sock"
)

// askHAProxy simulates the admin socket client. Its arguments are the socket and the commands.
func (h *Host) askHAProxy(argv []string) ([]byte, error) {
	socket, orders := argv[3], argv[4]
	if socket != haproxySocket || !h.active(haproxyUnit) {
		return nil, h.failure(argv, 1, "the admin socket of HAProxy: No such file or directory")
	}
	var b strings.Builder
	for order := range strings.SplitSeq(orders, "; ") {
		switch order {
		case "show info":
			b.WriteString("Name: HAProxy\nVersion: 2.6.12-1+deb12u4\nUptime_sec: 3600\n")
		case "show servers state kube-apiserver":
			b.WriteString("1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state\n")
			for i, s := range h.backends() {
				admin := 0
				if h.isDrained(s.name) {
					admin = 8
				}
				fmt.Fprintf(&b, "3 kube-apiserver %d %s %s 2 %d\n", i+1, s.name, s.address, admin)
			}
		case "show stat":
			b.WriteString("# pxname,svname,scur,status,lastchg,check_status,check_code,last_chk,\nkube-apiserver,FRONTEND,0,OPEN,,,,,\n")
			for _, s := range h.backends() {
				status, check := "DOWN", "L4CON,,Connection refused"
				if s.apiServes() {
					status, check = "UP", "L7OK,200,"
					if h.isDrained(s.name) {
						status = "DRAIN"
					}
				}
				fmt.Fprintf(&b, "kube-apiserver,%s,0,%s,%d,%s,\n", s.name, status, s.secondsInState(), check)
			}
		default:
			return nil, h.unknown(argv)
		}
		b.WriteString("\n")
	}
	return []byte(b.String()), nil
}

// secondsInState is HAProxy's lastchg. Only a loss of power has a time here.
func (h *Host) secondsInState() int {
	if h.off && !h.offSince.IsZero() {
		return int(time.Since(h.offSince).Seconds())
	}
	return 600
}

// changeServer simulates the orders that add and delete the servers of a frontend. The last order for a
// server counts for all: a run that ends before the others has a reload pending.
func (h *Host) changeServer(argv []string) ([]byte, error) {
	if argv[3] != haproxySocket || !h.active(haproxyUnit) {
		return nil, h.failure(argv, 1, "the admin socket of HAProxy: No such file or directory")
	}
	verb, _, _ := strings.Cut(argv[4], " "+templates.FrontendPrefix)
	answer, known := map[string]string{
		"add server": "New server registered.\n", "enable health": "", "disable server": "", "del server": "Server deleted.\n",
	}[verb]
	if !known {
		return nil, h.unknown(argv)
	}
	if verb == "enable health" || verb == "del server" {
		h.Units[haproxyUnit].Runs = h.sums("/etc/haproxy")
	}
	return []byte(answer + "\n"), nil
}

// backends are the hosts that HAProxy's configuration names as servers.
func (h *Host) backends() []*Host {
	var all []*Host
	for _, f := range h.w.lists.of(h.haproxySettings(), apiServerLines) {
		if !h.w.hasLeft(f[1], f[2]) {
			all = append(all, h.w.hosts[f[1]])
		}
	}
	return slices.DeleteFunc(all, func(s *Host) bool { return s == nil })
}

// haproxySettings returns HAProxy's file, or the one that Damage has taken from under the running process.
func (h *Host) haproxySettings() File {
	if f, there := h.Files[haproxyConfig]; there || !h.active(haproxyUnit) {
		return f
	}
	return h.takenSettings
}

// apiServerLines returns the words of each line that names an API server.
func apiServerLines(config []byte) (lines [][]string) {
	api, _, _ := strings.Cut(string(config), "\nlisten ")
	api, _, _ = strings.Cut(api, "\nbackend etcd-ready")
	api, _, _ = strings.Cut(api, "\nbackend master-reachable")
	for line := range strings.Lines(api) {
		if f := strings.Fields(line); len(f) > 2 && f[0] == "server" {
			lines = append(lines, f)
		}
	}
	return lines
}

// balancesAt reports whether the host's HAProxy runs with its files, as a local balancer at this port.
func (h *Host) balancesAt(port string) bool {
	return h.active(haproxyUnit) && h.Units[haproxyUnit].Runs == h.sums("/etc/haproxy") &&
		strings.Contains(string(h.haproxySettings().Content), "bind 127.0.0.1:"+port+"\n")
}

var apiBind = regexp.MustCompile(`\nfrontend kube-apiserver(?:-clients)?\n +bind \S*:(\d+)`)

// nodeBalancerPort returns the port of a running HAProxy that can share its host with an API server, or "".
func (h *Host) nodeBalancerPort() string {
	m := apiBind.FindSubmatch(h.haproxySettings().Content)
	if m == nil || string(m[1]) == "6443" || !h.active(haproxyUnit) {
		return ""
	}
	return string(m[1])
}

// nextLocalBackend picks the next API server that the host's own HAProxy lists, or nil.
func (h *Host) nextLocalBackend() *Host {
	up := slices.DeleteFunc(h.backends(), func(s *Host) bool { return !s.apiServes() })
	if len(up) == 0 {
		return nil
	}
	h.turn++
	return up[h.turn%len(up)]
}

// LocalMasters returns the masters in the host's local balancer, or nil if none runs at the endpoint.
func (h *Host) LocalMasters() (names []string) {
	if h.balancesAt(h.w.port) {
		for _, s := range h.backends() {
			names = append(names, s.name)
		}
	}
	return names
}

// Drain answers haproxy/drain.sh. The arguments are the timer's name, seconds, the client,
// the socket, the command and its undo command.
func (h *Host) Drain(args []string) ([]byte, error) { return h.order(args, true) }

// Enable answers haproxy/enable.sh, with the same arguments as Drain.
func (h *Host) Enable(args []string) ([]byte, error) { return h.order(args, false) }

func (h *Host) order(args []string, drain bool) ([]byte, error) {
	if len(args) != 6 {
		return nil, h.unknown(args)
	}
	order := args[5]
	if drain {
		order = args[4]
	}
	server, state, _ := strings.Cut(strings.TrimPrefix(order, "set server kube-apiserver/"), " state ")
	if args[3] != haproxySocket || !h.active(haproxyUnit) {
		return nil, h.failure(args, 1, "the admin socket of HAProxy: No such file or directory")
	}
	if !slices.ContainsFunc(h.backends(), func(s *Host) bool { return s.name == server }) {
		if drain {
			return []byte("No such server.\n\n"), nil
		}
		return nil, h.failure(args, 1, "No such server.")
	}
	switch {
	case drain && state == "drain":
		seconds, err := strconv.Atoi(args[1])
		if err != nil {
			return nil, h.unknown(args)
		}
		h.enables[server], h.drained[server] = time.Now().Add(time.Duration(seconds)*time.Second), true
		h.w.inspectDrain(server)
	case !drain && state == "ready":
		delete(h.enables, server)
		delete(h.drained, server)
	default:
		return nil, h.unknown(args)
	}
	return []byte("\n"), nil
}

// isDrained reports whether the server is drained and its undo timer has not fired.
func (h *Host) isDrained(server string) bool {
	back, timed := h.enables[server]
	return h.drained[server] && (!timed || time.Now().Before(back))
}

// Drained returns the drained servers, each as "balancer server".
func (w *World) Drained() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for _, h := range w.sorted() {
		for _, s := range h.backends() {
			if h.isDrained(s.name) {
				all = append(all, h.name+" "+s.name)
			}
		}
	}
	return all
}

// out reports whether any balancer has drained the host.
func (w *World) out(name string) bool {
	for _, h := range w.hosts {
		if h.isDrained(name) {
			return true
		}
	}
	return false
}

// inspectDrain requires that the other API servers are available when one is drained. It
// excuses destroyed hosts, masters that etcd has given up, and the effects of an injected fault.
func (w *World) inspectDrain(server string) {
	if !slices.ContainsFunc(w.up(), func(h *Host) bool { return h.name != server }) && !w.faulted {
		w.accuse("%s is drained, and no other API server is there", server)
	}
	for _, h := range w.sorted() {
		if _, master := h.Files["/etc/kubernetes/manifests/kube-apiserver.yaml"]; !master || h.name == server || h.gone || h.listed() == nil {
			continue
		}
		if w.out(h.name) {
			w.accuse("%s is drained while %s is", server, h.name)
		}
		if !h.apiServes() && !w.faulted {
			w.accuse("%s is drained while the API server of %s is down", server, h.name)
		}
	}
}
