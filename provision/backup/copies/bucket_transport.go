package copies

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// transport carries a bucket's requests, and knows what the S3 library's errors leave out.
type transport struct {
	*http.Transport
	proxy *url.URL     // from spec.proxy; may be nil
	ahead atomic.Int64 // the nanoseconds by which this machine's clock is ahead of the storage's
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if theirs, err := http.ParseTime(answer.Header.Get("Date")); err == nil {
		t.ahead.Store(int64(time.Since(theirs)))
	}
	return answer, nil
}

// through sends all requests through a proxy.
func (t *transport) through(address string) error {
	proxy, err := url.Parse(address)
	if err != nil {
		return fmt.Errorf("%s: not a URL", proxyKey) // not quoted: it may hold a password
	}
	password, _ := proxy.User.Password()
	redact.AddLogin(proxy.User.Username(), password)
	t.proxy = proxy
	t.Proxy = http.ProxyURL(proxy)
	t.OnProxyConnectResponse = func(_ context.Context, _ *url.URL, _ *http.Request, answer *http.Response) error {
		switch answer.StatusCode {
		case http.StatusOK:
			return nil
		case http.StatusProxyAuthRequired:
			return fmt.Errorf("the proxy refuses the login of spec.proxy.credentialsFile (%s)", answer.Status)
		}
		return fmt.Errorf("the proxy does not connect to the storage (%s)", answer.Status)
	}
	return nil
}

// explain names the proxy in an error that did not come from the storage.
func (t *transport) explain(err error) error {
	unreached := errors.As(err, new(*url.Error)) || errors.Is(err, errSilent)
	if t.proxy == nil || !unreached {
		return err
	}
	return fmt.Errorf("%w\nThe request went through the proxy %s. To reach the storage directly, list it in spec.proxy.noProxy", err, t.proxy.Host)
}

// transportFor returns a transport that trusts the CAs in caFile, or else the system's.
func transportFor(secure bool, caFile string) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return idleTimeoutConn{c}, nil
	}
	if caFile == "" {
		return t, nil
	}
	pem, err := usertext.ReadFile(caFile, usertext.PEM)
	if err != nil {
		return nil, fmt.Errorf("caFile: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("caFile: %s holds no certificate", caFile)
	}
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.RootCAs = pool
	}
	return t, nil
}

// idleTimeout is the idle timeout of a connection. A server may stall in the middle of an object.
const idleTimeout = 2 * time.Minute

// idleTimeoutConn is a connection that extends its deadline on every read and write.
type idleTimeoutConn struct{ net.Conn }

func (l idleTimeoutConn) Read(p []byte) (int, error) {
	if err := l.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return l.Conn.Read(p)
}

func (l idleTimeoutConn) Write(p []byte) (int, error) {
	if err := l.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return l.Conn.Write(p)
}
