package templates

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/clusters"
)

// A real HAProxy runs the generated file in front of three stand-ins for API servers.
func TestNewConnectionsAvoidASilentEtcd(t *testing.T) {
	dir, err := os.MkdirTemp("", "haproxy") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	c := clusters.Prod()
	c.Spec.Failover = inventory.FailoverFast
	var silent atomic.Value // the names of the servers without etcd
	silent.Store("")
	moved := []string{HAProxySocket, dir + "/admin", "bind :6443", "bind " + dir + "/api", "verifyhost kubernetes check-sni kubernetes", "verifyhost example.com"}
	var server *httptest.Server
	for _, ih := range c.ControlPlanes() {
		server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/readyz" && r.FormValue("exclude") != "etcd-readiness" && strings.Contains(silent.Load().(string), ih.Name) {
				w.WriteHeader(http.StatusInternalServerError)
			}
			fmt.Fprint(w, ih.Name)
		}))
		defer server.Close()
		moved = append(moved, ih.InternalAddress+":6443", server.Listener.Addr().String())
	}
	list, err := BalancerFiles(c, c.Balancers()[0], Balancer{Interface: "eth0", CAPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})})
	if err != nil {
		t.Fatal(err)
	}
	file := writeAll(t, dir, list)[HAProxyConfigPath]
	config, _ := os.ReadFile(file)
	config = regexp.MustCompile(`(?m)^ +(user|group|chroot) .*`).ReplaceAll(config, nil)
	config = regexp.MustCompile(`bind 127\.0\.0\.1:\d+`).ReplaceAll(config, []byte("bind "+dir+"/health"))
	if err := os.WriteFile(file, []byte(strings.NewReplacer(moved...).Replace(string(config))), 0o600); err != nil {
		t.Fatal(err)
	}
	process := exec.Command("/usr/sbin/haproxy", "-db", "-f", file)
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = process.Process.Kill(), process.Wait() }()

	trust := server.Client().Transport.(*http.Transport).TLSClientConfig
	wantServers := func(when, want string) {
		t.Helper()
		var got string
		for deadline := time.Now().Add(30 * time.Second); got != want; time.Sleep(50 * time.Millisecond) {
			if got = serversReached(dir+"/api", trust); time.Now().After(deadline) {
				t.Fatalf("%s: new connections reach %q, want %q", when, got, want)
			}
		}
	}
	wantServers("all are well", "cp-1 cp-2 cp-3")
	silent.Store("cp-3")
	wantServers("one etcd is silent", "cp-1")
	silent.Store("cp-1 cp-2 cp-3")
	wantServers("during an election", "cp-1 cp-2 cp-3")
	silent.Store("cp-1")
	wantServers("another one is silent", "cp-2")
	admin, err := net.Dial("unix", dir+"/admin")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	fmt.Fprintln(admin, "set server kube-apiserver/cp-2 state drain")
	wantServers("the detour leads to a drained server", "cp-1 cp-3")
}

// serversReached lists who answers six new connections.
func serversReached(socket string, trust *tls.Config) string {
	client := http.Client{Transport: &http.Transport{
		TLSClientConfig: trust, DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}
	reached := map[string]bool{}
	for range 6 {
		answer, err := client.Get("https://example.com/")
		if err != nil {
			return err.Error()
		}
		name, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		reached[string(name)] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(reached)), " ")
}
