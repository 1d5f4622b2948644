package download

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/ha-install/ha-install/inventory/usertext"
)

var errProxy = errors.New("the proxy rejected the connection")

// environmentTransport uses the operator's proxies and CAs. It speaks HTTP/1.1 only:
// HTTP/2 would retry a stalled request on the same dead connection.
func environmentTransport() *http.Transport {
	proxy := httpproxy.FromEnvironment().ProxyFunc()
	return &http.Transport{
		Proxy: func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
		OnProxyConnectResponse: func(_ context.Context, proxy *url.URL, _ *http.Request, resp *http.Response) error {
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("%w: %s answered %d %s", errProxy, proxy.Host, resp.StatusCode, http.StatusText(resp.StatusCode))
			}
			return nil
		},
		TLSClientConfig:     &tls.Config{RootCAs: environmentCAs()},
		TLSHandshakeTimeout: time.Minute,
		IdleConnTimeout:     30 * time.Second,
		MaxIdleConnsPerHost: maxParallel,
		// Some servers label a .tgz with Content-Encoding: gzip. Unpacking it would change its sum.
		DisableCompression: true,
	}
}

// environmentCAs adds SSL_CERT_FILE and SSL_CERT_DIR to the system's CAs, which Go does not
// do on macOS (see go.mod). Like Go, it skips unreadable files. Nil means the system's CAs.
func environmentCAs() *x509.CertPool {
	var files []string
	if file := os.Getenv("SSL_CERT_FILE"); file != "" {
		files = append(files, file)
	}
	for _, dir := range filepath.SplitList(os.Getenv("SSL_CERT_DIR")) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			files = append(files, filepath.Join(dir, entry.Name()))
		}
	}
	if len(files) == 0 {
		return nil
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	for _, file := range files {
		if data, err := usertext.ReadFile(file, usertext.Lines); err == nil {
			pool.AppendCertsFromPEM(data)
		}
	}
	return pool
}

// diagnose returns a hint for a request that got no answer, and whether a retry can help
// after so many earlier ones. A wrong setting must not use up the whole patience.
func diagnose(err error, retries int) (hint string, retry bool) {
	const (
		few       = 2
		proxyHint = "; if this machine needs a proxy, set HTTPS_PROXY"
	)
	var op *net.OpError
	errors.As(err, &op)
	switch {
	case errors.As(err, new(x509.HostnameError)), errors.As(err, new(x509.CertificateInvalidError)):
		return "", false
	case errors.As(err, new(*tls.CertificateVerificationError)):
		_, unread := usertext.ReadFile(os.Getenv("SSL_CERT_FILE"), usertext.Lines)
		if errors.As(unread, new(*usertext.Fault)) {
			return "; SSL_CERT_FILE was not used: " + unread.Error(), false
		}
		return "; if the server or a proxy has its own CA, set SSL_CERT_FILE to that CA's PEM file", false
	case errors.Is(err, errProxy), op != nil && op.Op == "proxyconnect":
		return "; check HTTPS_PROXY and NO_PROXY", retries < few
	case errors.As(err, new(tls.RecordHeaderError)):
		return "; the server must use TLS", false
	case op != nil && op.Op == "dial":
		return proxyHint, retries < few && !op.Timeout()
	case op != nil && op.Op == "remote error": // a TLS alert
		return "", retries < few
	case errors.Is(err, errStalled):
		return proxyHint, true
	}
	return "", true
}
