package drill

import (
	"bufio"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// site answers each connection with the status that it has at that time; 0 never answers.
type site struct {
	status  atomic.Int32
	dialled atomic.Value
}

func (s *site) DialContext(_ context.Context, _, address string) (net.Conn, error) {
	s.dialled.Store(address)
	client, server := net.Pipe()
	go func() {
		if _, err := http.ReadRequest(bufio.NewReader(server)); err == nil && s.status.Load() > 0 {
			_, _ = fmt.Fprintf(server, "HTTP/1.1 %d X\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n", s.status.Load())
		}
	}()
	return client, nil
}

func TestTheGapOfAURL(t *testing.T) {
	address, _ := url.Parse("http://ops:hush@shop.example.com/cart?token=hush")
	for name, row := range map[string]struct {
		during, after int32
		failed        int
		gap           time.Duration
		verdict       Verdict
	}{
		"a redirect is an answer": {302, 200, 0, 200 * time.Millisecond, Pass},
		"an error is none":        {502, 200, 50, 10200 * time.Millisecond, Pass},
		"nor is silence":          {0, 200, 50, 10200 * time.Millisecond, Pass},
		"a gap that never ends":   {503, 503, 100, 20 * time.Second, Fail},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s site
			s.status.Store(200)
			w, err := URL{URL: address, Address: "198.51.100.200"}.Watch(t.Context(), &s)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(1100 * time.Millisecond)
			for _, status := range []int32{row.during, row.after} {
				s.status.Store(status)
				time.Sleep(10 * time.Second)
			}
			f := w.End()
			r := Thresholds{URLGap: units.Seconds(15 * time.Second)}.Judge(Result{URLs: []Fetches{f}})
			if f.Requests != 105 || f.Failed != row.failed || f.Gap.Duration() != row.gap || r.Verdict != row.verdict {
				t.Errorf("%s: %+v, %s", name, f, r.Verdict)
			}
			if strings.Contains(fmt.Sprint(r), "hush") || s.dialled.Load() != "198.51.100.200:80" {
				t.Errorf("%s: it dialled %s, and reports %+v", name, s.dialled.Load(), r)
			}
		})
	}
}

func TestTheCertificateOfAURLIsVerified(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	address, _ := url.Parse(server.URL)
	u := URL{URL: address, Roots: x509.NewCertPool()}
	if _, err := u.Watch(t.Context(), &net.Dialer{}); !strings.Contains(fmt.Sprint(err), "--url-ca") {
		t.Errorf("an unknown CA: %v", err)
	}
	u.Roots.AddCert(server.Certificate())
	w, err := u.Watch(t.Context(), &net.Dialer{})
	if err != nil {
		t.Fatal(err)
	}
	w.End()
}
