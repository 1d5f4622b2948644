package templates

import (
	"bufio"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// standIn answers HAProxy's checks as an API server does, and tells clients its name.
type standIn struct {
	*httptest.Server
	name                 string
	port                 *net.TCPListener
	etcdSilent, notReady atomic.Bool
	toMiss               atomic.Int32 // how many of the next handshakes get no answer
	checked              atomic.Int32
}

func (s *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/readyz" {
		s.checked.Add(1)
		if s.notReady.Load() || s.etcdSilent.Load() && r.FormValue("exclude") != "etcd-readiness" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	fmt.Fprint(w, s.name)
}

func (s *standIn) greet(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if s.toMiss.Add(-1) >= 0 {
		_, _ = io.Copy(io.Discard, hello.Conn) // until HAProxy gives up
		return nil, io.EOF
	}
	return s.TLS, nil
}

// awaitChecks returns after three more checks have got an answer.
func (s *standIn) awaitChecks(t *testing.T) {
	t.Helper()
	want := s.checked.Load() + 3
	await(t, "checks of "+s.name, func() bool { return s.checked.Load() >= want })
}

// fallSilent drops every packet that is meant for the port.
func (s *standIn) fallSilent(t *testing.T) {
	t.Helper()
	raw, err := s.port.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	drop := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	failed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, drop)
	})
	if failed != nil || err != nil {
		t.Fatal(failed, err)
	}
}

func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	var config net.ListenConfig
	config.SetMultipathTCP(false) // such a socket takes no filter
	l, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.(*net.TCPListener)
}

func startStandIn(t *testing.T, name string) *standIn {
	t.Helper()
	s := &standIn{name: name, port: listen(t)}
	s.Server = &httptest.Server{
		Listener: s.port, TLS: &tls.Config{GetConfigForClient: s.greet},
		Config: &http.Server{Handler: s, ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0)},
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// realHAProxy runs the generated file in front of stand-ins.
type realHAProxy struct {
	dir, health string
	masters     []*standIn
	trust       *tls.Config
}

func startHAProxy(t *testing.T, c *inventory.Cluster, host string) realHAProxy {
	t.Helper()
	dir, err := os.MkdirTemp("", "haproxy") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	health := listen(t)
	h := realHAProxy{dir: dir, health: health.Addr().String()}
	moved := map[string]string{
		`(?m)^ +(user|group|chroot) .*`: "", HAProxySocket: dir + "/admin", `verifyhost kubernetes check-sni kubernetes`: "verifyhost example.com",
		`(frontend kube-apiserver-clients\s+bind) \S+`: "$1 " + dir + "/api", `(mode http\s+bind) \S+`: "$1 fd@3",
		`agent-addr \S+ agent-port \d+`: "agent-addr 127.0.0.1 agent-port " + portOf(h.health),
	}
	for _, ih := range c.ControlPlanes() {
		s := startStandIn(t, ih.Name)
		h.masters, moved[regexp.QuoteMeta(ih.InternalAddress)+":6443"] = append(h.masters, s), s.port.Addr().String()
	}
	h.trust = h.masters[0].Client().Transport.(*http.Transport).TLSClientConfig
	h.trust.ServerName = "example.com"
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.masters[0].Certificate().Raw})
	list, err := BalancerFiles(c, clusters.Host(c, host), Balancer{Interface: "eth0", CAPEM: ca})
	if err != nil {
		t.Fatal(err)
	}
	for from, to := range moved {
		list[1].Content = regexp.MustCompile(from).ReplaceAll(list[1].Content, []byte(to))
	}
	inherited, err := health.File()
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()
	process := exec.CommandContext(t.Context(), "/usr/sbin/haproxy", "-db", "-f", writeAll(t, dir, list)[HAProxyConfigPath])
	process.ExtraFiles, process.Stderr = []*os.File{inherited}, t.Output()
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Wait() })
	h.masters[0].awaitChecks(t)
	return h
}

// order sends a command to the admin socket.
func (h realHAProxy) order(t *testing.T, command string) {
	t.Helper()
	admin, err := net.Dial("unix", h.dir+"/admin")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	fmt.Fprintln(admin, command)
	if answer, _ := io.ReadAll(admin); strings.TrimSpace(string(answer)) != "" {
		t.Fatalf("%s: %s", command, answer)
	}
}

func (h realHAProxy) connect(t *testing.T) net.Conn {
	t.Helper()
	conn, err := net.Dial("unix", h.dir+"/api")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return tls.Client(conn, h.trust)
}

// serverOf returns who answers on a connection, or "" if it has been cut.
func serverOf(conn net.Conn) string {
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: example.com\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	name, _ := io.ReadAll(answer.Body)
	return string(name)
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain for", what)
		}
	}
}
