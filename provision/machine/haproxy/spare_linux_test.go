package haproxy

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// spareConfig follows reloadConfig. As in our balancers, an agent reports a closed port.
// The backend witness shows when the checks would have marked the server down.
const spareConfig = `    http-check disable-on-404
    timeout check 10s
    server cp-1 %[1]s agent-check agent-addr 127.0.0.1 agent-port %[2]d agent-inter 100ms
backend witness
    server cp-1 %[1]s check inter 200ms fall 5
`

// quietIP has no clients' sockets, which could take a port while it is closed.
const quietIP = "127.0.0.47"

// sparedServer is a server with one client, behind a real HAProxy, under the program of Spare.
type sparedServer struct {
	backend          Backend
	listener         *net.TCPListener
	stopping, closed atomic.Bool
	client           net.Conn
	ended            atomic.Bool // the program
}

func listen(t *testing.T, address string) *net.TCPListener {
	t.Helper()
	var config net.ListenConfig
	config.SetMultipathTCP(false) // such a socket takes no filter
	l, err := config.Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.(*net.TCPListener)
}

func background(t *testing.T, cmd *exec.Cmd, ended *atomic.Bool) {
	t.Helper()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); ended.Store(true) }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
}

func (s *sparedServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.stopping.Load() && r.Method == http.MethodOptions {
		w.WriteHeader(http.StatusNotFound)
	}
	_, _ = fmt.Fprint(w, "cp-1")
}

func (s *sparedServer) serveAgent(l net.Listener) {
	for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
		_, _ = fmt.Fprintln(conn, map[bool]string{false: "up", true: "down"}[s.closed.Load()])
		_ = conn.Close()
	}
}

func startSpared(t *testing.T, ip, limit string) *sparedServer {
	t.Helper()
	dir := shortDir(t)
	s := &sparedServer{backend: Backend{Socket: dir + "/admin.sock", Name: "api"}}
	s.listener = listen(t, net.JoinHostPort(ip, "0"))
	agent := listen(t, "127.0.0.1:0")
	go s.serveAgent(agent)
	go func() { _ = (&http.Server{Handler: s, ReadHeaderTimeout: time.Minute}).Serve(s.listener) }()
	config := fmt.Sprintf(reloadConfig, dir) + fmt.Sprintf(spareConfig, s.listener.Addr(), agent.Addr().(*net.TCPAddr).Port)
	err := os.WriteFile(dir+"/haproxy.cfg", []byte(config), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	background(t, exec.Command("/usr/sbin/haproxy", "-db", "-f", dir+"/haproxy.cfg"), new(atomic.Bool))
	await(t, "HAProxy", func() bool { return s.state("witness", "srv_check_health") == "6" })
	if s.client, err = net.Dial("unix", dir+"/api.sock"); err != nil || serverOf(s.client) != "cp-1" {
		t.Fatalf("the server does not answer: %v", err)
	}
	t.Cleanup(func() { _ = s.client.Close() })
	background(t, s.program(limit), &s.ended)
	return s
}

func (s *sparedServer) program(args ...string) *exec.Cmd {
	cmd := exec.Command("perl", append([]string{"-e", sparer}, args...)...)
	cmd.Env, cmd.Stderr = []string{"SOCKET=" + s.backend.Socket, "SERVER=api/cp-1"}, os.Stderr
	return cmd
}

func (s *sparedServer) ask(order string) string {
	out, _ := exec.Command("perl", s.backend.adminCommand(order)[1:]...).Output()
	return string(out)
}

// state returns a column of "show servers state".
func (s *sparedServer) state(backend, column string) string {
	lines := strings.Split(s.ask("show servers state "+backend), "\n")
	if len(lines) < 3 {
		return ""
	}
	value, _ := field(strings.Fields(lines[2]), indexes(strings.Fields(lines[1])[1:]), column)
	return value
}

// checks counts which of the health check and the agent are enabled.
func (s *sparedServer) checks(t *testing.T) (n int) {
	t.Helper()
	const enabled = 4
	for _, column := range []string{"srv_check_state", "srv_agent_state"} {
		var bits int
		if _, err := fmt.Sscan(s.state("api", column), &bits); err != nil {
			t.Fatal(column, err)
		}
		n += bits & enabled / enabled
	}
	return n
}

// restart checks that the client outlasts the server's port, and that the next process starts as down.
func (s *sparedServer) restart(t *testing.T) {
	t.Helper()
	s.closed.Store(true)
	_ = s.listener.Close()
	await(t, "the witness to be down", func() bool { return s.state("witness", "srv_op_state") == "0" })
	if serverOf(s.client) != "cp-1" {
		t.Fatal("the client was cut")
	}
	s.closed.Store(false)
	listen(t, s.listener.Addr().String()) // it answers nobody, so no check has a result
	await(t, "the program to end", s.ended.Load)
	if health := s.state("api", "srv_check_health"); health != "0" {
		t.Errorf("the next process starts with the health %s", health)
	}
}

// fallSilent drops every packet that is meant for the port, and waits until the client is cut.
func (s *sparedServer) fallSilent(t *testing.T) {
	t.Helper()
	raw, err := s.listener.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	failed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	await(t, "the client to be cut", func() bool { return serverOf(s.client) == "" })
}

func TestChecksRestWhileAServerFinishesWithItsClients(t *testing.T) {
	for name, row := range map[string]struct {
		drained   bool
		ip, limit string
		then      func(*sparedServer, *testing.T)
	}{
		"drained, and restarted":       {drained: true, then: (*sparedServer).restart},
		"shutting down, and restarted": {then: (*sparedServer).restart},
		"restarted at an IPv6 address": {ip: "::1", then: (*sparedServer).restart},
		"the host falls silent":        {drained: true, then: (*sparedServer).fallSilent},
		"the limit passes":             {limit: "8", then: func(*sparedServer, *testing.T) {}},
		"the drain ends": {drained: true, then: func(s *sparedServer, _ *testing.T) {
			s.ask("set server api/cp-1 state ready")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSpared(t, cmp.Or(row.ip, quietIP), cmp.Or(row.limit, "300"))
			if s.stopping.Store(!row.drained); row.drained {
				s.ask("set server api/cp-1 state drain")
			}
			await(t, "the checks to rest", func() bool { return s.checks(t) == 0 })
			row.then(s, t)
			await(t, "the program to end", s.ended.Load)
			if n := s.checks(t); n != 2 {
				t.Errorf("%d of 2 checks have resumed", n)
			}
		})
	}
}

func TestWithoutALimitTheProgramResumesTheChecks(t *testing.T) {
	t.Parallel()
	s := startSpared(t, quietIP, "0")
	await(t, "the program to end", s.ended.Load)
	s.ask("set server api/cp-1 state drain; disable health api/cp-1; disable agent api/cp-1")
	before := s.checks(t)
	if err := s.program().Run(); err != nil || before != 0 || s.checks(t) != 2 {
		t.Errorf("%d checks ran before, and %d run now: %v", before, s.checks(t), err)
	}
}
