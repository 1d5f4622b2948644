// Package proxied runs a test as on a machine whose shell names a proxy.
package proxied

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
)

const inside = "HA_INSTALL_TEST_PROXIED"

// Run runs the body of a top-level test in a new process, because Go reads the proxy
// variables only once. The test fails if the proxy gets a request.
func Run(t *testing.T, body func()) {
	t.Helper()
	if os.Getenv(inside) != "" {
		body()
		return
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the proxy was asked for %s", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inside+"=1", "HTTP_PROXY="+proxy.URL, "HTTPS_PROXY="+proxy.URL, "NO_PROXY=", "no_proxy=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// Address is not on loopback, for which Go uses no proxy anyway. Only a Tunnel gets it.
const Address = "192.0.2.1:6443"

// ErrDirect is the answer of a Tunnel that was asked for Address.
var ErrDirect = errors.New("dialled the server itself")

// Tunnel connects nothing; its error tells what was dialled.
type Tunnel struct{}

// DialContext returns ErrDirect for Address.
func (Tunnel) DialContext(_ context.Context, _, address string) (net.Conn, error) {
	if address == Address {
		return nil, ErrDirect
	}
	return nil, errors.New("dialled " + address)
}
