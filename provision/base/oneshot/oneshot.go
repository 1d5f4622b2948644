// Package oneshot sends HTTP requests that each have a connection of their own.
package oneshot

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// Transport opens a connection for each request, and closes it when the request ends. It uses no proxy.
type Transport struct {
	Dial func(ctx context.Context, network, address string) (net.Conn, error) // nil dials from this machine
	TLS  *tls.Config
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	transport := &http.Transport{DialContext: t.Dial, TLSClientConfig: t.TLS, DisableKeepAlives: true}
	// net/http goes on with the dial and the handshake of a request that has timed out, for a later
	// one. They would pile up at a server that is already too slow. This call cancels them.
	defer transport.CloseIdleConnections()
	return transport.RoundTrip(request)
}
