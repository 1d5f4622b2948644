package kube

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/kube/paging"
	"github.com/ha-install/ha-install/templates/timing"
)

// requestTimeout bounds one API request, such as a page of a list; what waits longer polls.
const requestTimeout = 10 * time.Second

// Dialer opens connections from the place where the API server can be reached.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Client talks to one API server. Interface holds the typed API.
type Client struct {
	kubernetes.Interface
	Server string // "https://198.51.100.21:6443"
	config *rest.Config
	// kubeconfig is what it was made of, and expiry the end of that login; zero if it has no certificate.
	kubeconfig []byte
	expiry     time.Time
	// connection is shared by the typed and dynamic clients.
	connection *http.Client

	before func(context.Context) error // can veto each change; may be nil

	readyAt atomic.Pointer[time.Time] // time of the last Readyz; nil if it failed
}

// NewClient returns a client for the API server at address ("ip:port"), bypassing any load
// balancer. It uses the kubeconfig's credentials and CA, but not its server. The optional
// before runs before each mutating request; an error cancels the request.
func NewClient(d Dialer, address string, kubeconfig []byte, before func(context.Context) error) (*Client, error) {
	return NewClientOver(nil, d, address, kubeconfig, before)
}

// NewClientOver is NewClient for a dialer at the other end of link, which gives each request more time.
func NewClientOver(link *timing.Link, d Dialer, address string, kubeconfig []byte, before func(context.Context) error) (*Client, error) {
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("reading the kubeconfig: %w", err)
	}
	config.Host = "https://" + address
	config.Timeout = link.Allow(requestTimeout, timing.ReadTrips).Round(time.Second) // a long page takes several round trips
	config.QPS, config.Burst = 500, 1000                                             // hundreds of workers ask at once; the API server queues what it must
	config.UserAgent = "ha-install"
	if d != nil {
		// Without a Proxy, client-go takes HTTPS_PROXY and dials that through the tunnel.
		config.Dial, config.Proxy = d.DialContext, http.ProxyURL(nil)
	}
	if before != nil {
		config.Wrap(func(next http.RoundTripper) http.RoundTripper { return guarded{next, before} })
	}
	paging.Enable(config)
	connection, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	typed, err := kubernetes.NewForConfigAndClient(config, connection)
	if err != nil {
		return nil, err
	}
	client := &Client{Interface: typed, Server: config.Host, config: config, kubeconfig: kubeconfig, connection: connection, before: before}
	if chain, err := cert.ParseCertsPEM(config.CertData); err == nil {
		client.expiry = chain[0].NotAfter
	}
	return client, nil
}

// ExpiresWithin reports whether the client's certificate expires within that time.
func (c *Client) ExpiresWithin(d time.Duration) bool {
	return !c.expiry.IsZero() && time.Until(c.expiry) < d
}

// Uses reports whether the client was made of this kubeconfig.
func (c *Client) Uses(kubeconfig []byte) bool { return bytes.Equal(c.kubeconfig, kubeconfig) }

// guarded calls before on every mutating request.
type guarded struct {
	http.RoundTripper
	before func(context.Context) error
}

func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet && r.URL.Query().Get("dryRun") == "" {
		if err := g.before(r.Context()); err != nil {
			return nil, err
		}
	}
	return g.RoundTripper.RoundTrip(r)
}

// Dynamic returns a client for any resource.
func (c *Client) Dynamic() (dynamic.Interface, error) {
	return dynamic.NewForConfigAndClient(c.config, c.connection)
}
