// Package download fetches files over HTTPS into a cache that is keyed by their SHA-256 sums.
// It retries, resumes and verifies, so a caller gets the whole file or an error.
package download

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"
)

const (
	maxParallel  = 4
	maxRedirects = 10
	maxReply     = 32e6 // bytes that Get keeps in memory
	maxFile      = 4e9  // bytes of a file in the cache
)

// Options configure a Client.
type Options struct {
	Cache     string // a directory, created when needed
	UserAgent string
	Progress  func(Progress) // optional; called serially
	// Patience is how long retries go on without a new byte; the default is a minute.
	// A request that is silent for half of it has stalled. The back-off scales with it.
	Patience time.Duration
}

// Client downloads files. It is safe for concurrent use.
type Client struct {
	cache     string
	transport *transport
	meter     *meter
	slots     chan struct{}
}

// New returns a client that uses the proxies and CAs of the environment.
func New(o Options) *Client {
	m := &meter{report: o.Progress}
	return &Client{cache: o.Cache, meter: m, slots: make(chan struct{}, maxParallel), transport: &transport{
		base: environmentTransport(), meter: m,
		userAgent: cmp.Or(o.UserAgent, "ha-install"), patience: cmp.Or(o.Patience, time.Minute),
	}}
}

// Transport retries broken requests and the statuses 408, 429 and 5xx, and ends stalled ones.
// It rejects plain HTTP except to loopback.
func (c *Client) Transport() http.RoundTripper { return c.transport }

// Fetched returns how many bytes of response bodies the client has received.
func (c *Client) Fetched() int64 { return c.transport.fetched.Load() }

// Request asks for a small document.
type Request struct {
	URL       string
	Header    http.Header       // optional
	Transport http.RoundTripper // optional, as in File
	Limit     int64             // of the body, in bytes; 0 for the usual one
}

// Reply is a complete answer with status 200.
type Reply struct {
	Body   []byte // never empty
	Header http.Header
	URL    *url.URL // after redirects; its query may be a secret
}

// Bytes fetches a small document without caching it. An empty body is an error.
func (c *Client) Bytes(ctx context.Context, url string) ([]byte, error) {
	reply, err := c.Get(ctx, Request{URL: url})
	return reply.Body, err
}

// Get is Bytes with headers and a login.
func (c *Client) Get(ctx context.Context, r Request) (Reply, error) {
	ctx, budget := withBudget(ctx, c.transport.patience)
	limit := cmp.Or(r.Limit, maxReply)
	for {
		resp, err := c.open(ctx, r)
		if err != nil {
			return Reply{}, err
		}
		if resp.StatusCode != http.StatusOK {
			resp.Body.Close()
			return Reply{}, statusError(r.URL, resp)
		}
		var body bytes.Buffer
		n, err := body.ReadFrom(io.LimitReader(resp.Body, limit+1))
		resp.Body.Close()
		switch {
		case n > limit:
			return Reply{}, newError(r.URL, tooLarge(limit))
		case err == nil && n == 0:
			return Reply{}, newError(r.URL, errEmpty)
		case err == nil:
			return Reply{Body: body.Bytes(), Header: resp.Header, URL: resp.Request.URL}, nil
		case !budget.wait(ctx, budget.backoff()):
			return Reply{}, cmp.Or(ctx.Err(), newError(r.URL, &brokenError{n, err}))
		}
	}
}

// open sends a GET and follows redirects. Its errors are final: the transport has already retried.
func (c *Client) open(ctx context.Context, r Request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL, nil)
	if err != nil || req.URL.Host == "" {
		// The parser's message can quote a part of the password.
		return nil, newError(r.URL, errors.New("invalid URL: expected https://HOST/PATH, with any password percent-encoded"))
	}
	if r.Header != nil {
		req.Header = r.Header.Clone()
	}
	if user := req.URL.User; user != nil {
		// Only as a header does the login survive an absolute redirect within the server.
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
		req.URL.User = nil
	}
	client := http.Client{Transport: r.Transport, CheckRedirect: checkRedirect}
	if r.Transport == nil {
		client.Transport = c.transport
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), requestError(r.URL, err))
	}
	return resp, nil
}

// checkRedirect keeps logins and signed queries away from other servers.
func checkRedirect(req *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return errors.New("the server redirects in a loop")
	}
	req.Header.Del("Referer")
	if req.URL.Host != via[0].URL.Host {
		req.Header.Del("Authorization")
	}
	return nil
}
