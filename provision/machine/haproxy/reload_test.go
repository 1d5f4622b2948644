package haproxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// reloadConfig has a frontend and a backend of one name, as the template does.
const reloadConfig = `global
    stats socket %[1]s/admin.sock level admin expose-fd listeners
defaults
    mode tcp
    timeout connect 1s
    timeout client 1m
    timeout server 1m
frontend api
    bind %[1]s/api.sock
    default_backend api
backend api
    option httpchk
    balance roundrobin
    timeout check 30s # otherwise the interval is the limit, which a busy machine misses
    default-server check inter 100ms fall 1 on-marked-down shutdown-sessions
`

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

// shortDir stands in for t.TempDir, which is too long for a socket.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "haproxy")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// A real HAProxy is reloaded with a client on each of two servers. Then one server turns unhealthy.
func TestClientsOfTheOldProcessLeaveAServerThatIsDown(t *testing.T) {
	dir := shortDir(t)
	config, backend := fmt.Sprintf(reloadConfig, dir), Backend{Socket: dir + "/admin.sock", Name: "api"}
	var sick atomic.Bool
	for i := range 2 {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if i == 0 && sick.Load() && r.Method == http.MethodOptions {
				w.WriteHeader(http.StatusInternalServerError)
			}
			fmt.Fprint(w, i)
		}))
		defer server.Close()
		config += fmt.Sprintf("    server cp-%d %s\n", i, server.Listener.Addr())
	}
	if err := os.WriteFile(dir+"/haproxy.cfg", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	master := exec.Command("/usr/sbin/haproxy", "-W", "-db", "-f", dir+"/haproxy.cfg")
	if err := master.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = master.Process.Signal(syscall.SIGTERM), master.Wait() }()
	pid := func() string {
		out, _ := exec.Command("perl", backend.adminCommand("show info")[1:]...).Output()
		return regexp.MustCompile(`\nPid: \d+`).FindString(string(out))
	}
	await(t, "HAProxy", func() bool { return pid() != "" })
	clients := map[string]net.Conn{}
	for range 2 {
		conn, err := net.Dial("unix", dir+"/api.sock")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		clients[serverOf(conn)] = conn
	}

	old := pid()
	if err := exec.Command("perl", "-e", supervisor, backend.Socket, backend.Name).Run(); err != nil {
		t.Fatal(err)
	}
	var signalled time.Time
	await(t, "the new process", func() bool {
		now := pid()
		if now == old && time.Since(signalled) > 10*time.Second { // a master that is still starting ignores the signal
			signalled = time.Now()
			if err := master.Process.Signal(syscall.SIGUSR2); err != nil {
				t.Fatal(err)
			}
		}
		return now != "" && now != old
	})
	if serverOf(clients["0"]) != "0" {
		t.Fatal("the reload cut a client")
	}
	sick.Store(true)
	await(t, "the client of the unhealthy server to be cut", func() bool { return serverOf(clients["0"]) == "" })
	if serverOf(clients["1"]) != "1" {
		t.Error("the client of the healthy server was cut")
	}
	clients["1"].Close()
	await(t, "the old process to end", func() bool { _, err := os.Stat("/proc/" + strings.TrimPrefix(old, "\nPid: ")); return err != nil })
}

// serverOf returns "" once the connection is cut.
func serverOf(conn net.Conn) string {
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: api\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	body, _ := io.ReadAll(answer.Body)
	return string(body)
}
