package download

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestBytes(t *testing.T) {
	c := newClient(t)
	if got, err := c.Bytes(t.Context(), serve(t, reply(429, nil), dies, honest)); !bytes.Equal(got, content) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
	for want, h := range map[string]http.HandlerFunc{
		"empty": reply(200, nil), "too large": reply(200, make([]byte, maxReply+1)), "404": http.NotFound, "stopped": dies,
	} {
		_, err := c.Bytes(t.Context(), serve(t, h))
		wantError(t, err, want)
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	at := func(d time.Duration) string { return now.Add(d).Format(http.TimeFormat) }
	for _, tc := range []struct {
		value, date string
		want        time.Duration
	}{
		{"5", "", 5 * time.Second}, {"-5", "", 0}, {"soon", "", 0},
		{at(time.Minute), "", time.Minute}, {at(-time.Minute), "", 0}, {at(time.Hour), at(59 * time.Minute), time.Minute},
	} {
		if got := retryAfter(http.Header{"Retry-After": {tc.value}, "Date": {tc.date}}, now); got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestARetryRepeatsTheRequest(t *testing.T) {
	address := serve(t, reply(503, nil), func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != "form" || r.UserAgent() != "test/1" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	client := http.Client{Transport: New(Options{UserAgent: "test/1"}).Transport()}
	resp, err := client.Post(address, "text/plain", strings.NewReader("form"))
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	resp.Body.Close()
}

// confine lets the client reach one test server. Other dials are counted and fail without a socket.
func confine(c *Client, server string, cause error) *atomic.Int32 {
	var others atomic.Int32
	allowed, _ := url.Parse(server)
	c.transport.base.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == allowed.Host {
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		others.Add(1)
		return nil, &net.OpError{Op: "dial", Net: network, Err: cause}
	}
	return &others
}

func TestUnreachableServersFailEarly(t *testing.T) {
	for _, cause := range []error{syscall.ECONNREFUSED, &net.DNSError{Name: "mirror.test", Err: "no such host", IsNotFound: true}} {
		c := newClient(t)
		dials := confine(c, "", cause)
		_, err := c.File(t.Context(), File{URL: "https://me:secret@mirror.test/x", SHA256: sumOf(content)})
		wantError(t, err, "https://mirror.test/x", cause.Error(), "HTTPS_PROXY")
		if dials.Load() > 3 {
			t.Errorf("%d dials", dials.Load())
		}
	}
}

func TestRejectedURLs(t *testing.T) {
	redirect := serve(t, reply(302, nil, "Location", "http://cdn.test/x?sig=secret"))
	for address, want := range map[string]string{
		"http://mirror.test/x":             "must use https",
		redirect:                           "redirected to http://cdn.test/x: the URL must use https",
		"https://me:secret/1@mirror.test/": "https://mirror.test/: invalid URL",
		"me:secret@mirror.test/x":          "invalid URL",
	} {
		c := newClient(t)
		dials := confine(c, redirect, syscall.ECONNREFUSED)
		_, err := c.Bytes(t.Context(), address)
		wantError(t, err, want)
		if dials.Load() != 0 {
			t.Errorf("%s: dialled", address)
		}
	}
}

func TestALoginGoesOnlyToItsServer(t *testing.T) {
	cdn := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization")+r.Referer() != "" {
			t.Errorf("the CDN got %v", r.Header)
		}
		honest(w, r)
	})
	moved := func(w http.ResponseWriter, r *http.Request) { reply(302, nil, "Location", "http://"+r.Host)(w, r) }
	mirror := serve(t, moved, func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "me" || password != "secret/" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		http.Redirect(w, r, cdn, http.StatusFound)
	})
	wantFile(t, newClient(t), strings.Replace(mirror, "//", "//me:secret%2F@", 1), content)
	_, err := newClient(t).Bytes(t.Context(), strings.Replace(mirror, "//", "//me:old-secret@", 1))
	wantError(t, err, mirror, "login is missing or wrong")
}

// serveTLS returns a server and its CA's file, and checks that the CA is not trusted yet.
func serveTLS(t *testing.T) (*httptest.Server, string) {
	s := httptest.NewTLSServer(http.HandlerFunc(honest))
	t.Cleanup(s.Close)
	_, err := newClient(t).Bytes(t.Context(), s.URL)
	wantError(t, err, "SSL_CERT_FILE")
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return s, ca
}

func TestResavedCAFile(t *testing.T) {
	s, ca := serveTLS(t)
	plain, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range resaved.Encoded(string(plain)) {
		t.Setenv("SSL_CERT_FILE", resaved.File(t, text))
		wantFile(t, newClient(t), s.URL, content)
	}
}

func TestCAFileThatIsNoTextIsNamed(t *testing.T) {
	t.Setenv("SSL_CERT_FILE", resaved.File(t, resaved.Unmarked("-----BEGIN")["UTF-16LE"]))
	if hint, retry := diagnose(new(tls.CertificateVerificationError), 0); retry || !strings.Contains(hint, "iconv -f UTF-16LE") {
		t.Errorf("%q, retry %t", hint, retry)
	}
}

func TestOwnCADirectory(t *testing.T) {
	s, ca := serveTLS(t)
	t.Setenv("SSL_CERT_DIR", t.TempDir()+":"+filepath.Dir(ca))
	wantFile(t, newClient(t), s.URL, content)
}

func TestProxyWithOwnCA(t *testing.T) {
	s, ca := serveTLS(t)
	tunnel := func(w http.ResponseWriter, r *http.Request) {
		server, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil || r.Header.Get("Proxy-Authorization") == "" {
			t.Errorf("proxy: %v, headers %v", err, r.Header)
			return
		}
		defer server.Close()
		client, _, _ := w.(http.Hijacker).Hijack()
		defer client.Close()
		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(server, client)
		io.Copy(client, server)
	}
	proxy := serve(t, tunnel, reply(407, nil))
	t.Setenv("SSL_CERT_FILE", ca)
	for _, name := range []string{"HTTPS_PROXY", "https_proxy"} {
		t.Setenv(name, strings.Replace(proxy, "//", "//me:secret@", 1))
	}
	t.Setenv("NO_PROXY", "")
	t.Setenv("no_proxy", "")
	c := newClient(t)
	confine(c, proxy, syscall.ECONNREFUSED)
	wantFile(t, c, "https://"+s.Certificate().DNSNames[0], content)
	_, err := c.Bytes(t.Context(), "https://mirror.test/x")
	wantError(t, err, "407", "check HTTPS_PROXY")
}

// On macOS, Go would otherwise trust SSL_CERT_FILE in place of the system's CAs.
func TestACAFileLeavesTheSystemsCAsOnMacOS(t *testing.T) {
	info, _ := debug.ReadBuildInfo()
	if !strings.Contains(info.String(), "x509sslcertoverrideplatform=0") {
		t.Errorf("go.mod lacks the godebug setting: %v", info.Settings)
	}
}
