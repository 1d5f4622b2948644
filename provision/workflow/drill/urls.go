package drill

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates/timing"
)

// URL is an address of the user's application. This machine fetches it during each failure.
type URL struct {
	URL     *url.URL
	Address string         // to connect to, in place of what the URL's name resolves to; optional
	Roots   *x509.CertPool // nil means those of this machine
}

// String leaves out the login and the query, which may be secret.
func (u URL) String() string {
	return (&url.URL{Scheme: u.URL.Scheme, Host: u.URL.Host, Path: u.URL.Path}).String()
}

// Fetches holds the measurements of one URL, from before the failure until recovery.
type Fetches struct {
	URL      string `json:"url"`
	Requests int    `json:"requests"`
	Failed   int    `json:"failed"`
	// Gap is the longest time without a good answer.
	Gap         units.Seconds `json:"gapSeconds"`
	LastFailure string        `json:"lastFailure,omitempty"`
}

const (
	fetchEvery = 200 * time.Millisecond
	// fetchTimeout lets one lost SYN be sent again.
	fetchTimeout = 3 * time.Second
	// firstFetchBudget allows for an application that is still recovering from the last scenario.
	firstFetchBudget = 30 * time.Second
)

// fetch opens a new connection, as a new visitor would. A redirect is a good answer, and is not followed.
func (u URL) fetch(ctx context.Context, dialer kube.Dialer) error {
	ctx, cancel := timing.WithTimeout(ctx, fetchTimeout, timing.HandshakeTrips)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.URL.String(), nil)
	if err != nil {
		return errors.New("the URL is invalid") // err would quote it
	}
	client := http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: oneshot.Transport{
			TLS: &tls.Config{RootCAs: u.Roots, MinVersion: tls.VersionTLS12},
			Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
				name, port, _ := net.SplitHostPort(address) // net/http has joined them
				return dialer.DialContext(ctx, network, net.JoinHostPort(cmp.Or(u.Address, name), port))
			},
		},
	}
	answer, err := client.Do(request)
	if err != nil {
		return errors.Unwrap(err) // without the URL
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("the answer is %d %s", answer.StatusCode, http.StatusText(answer.StatusCode))
	}
	return nil
}

// URLWatch fetches a URL five times a second. A request that hangs does not delay the next.
type URLWatch struct {
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	seen     Fetches
	answered time.Time
}

// Watch returns once the URL has answered. The watch lasts until End, or until ctx ends.
func (u URL) Watch(ctx context.Context, dialer kube.Dialer) (*URLWatch, error) {
	first, cancel := context.WithTimeout(ctx, firstFetchBudget)
	defer cancel()
	if err := phase.Wait(first, phase.Check{Name: u.String() + " to answer", Run: func(ctx context.Context) error {
		err := u.fetch(ctx, dialer)
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			return phase.Final(fmt.Errorf("%w; --url-ca names a CA of your own", err))
		}
		return err
	}}); err != nil {
		return nil, err
	}
	sending, stop := context.WithCancel(ctx)
	w := &URLWatch{stop: stop, seen: Fetches{URL: u.String()}, answered: time.Now()}
	w.running.Go(func() {
		for tick := time.Tick(fetchEvery); ; {
			select {
			case <-sending.Done():
				return
			case <-tick:
				w.running.Go(func() { w.count(u.fetch(ctx, dialer)) })
			}
		}
	})
	return w, nil
}

func (w *URLWatch) count(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Requests++
	w.seen.Gap = max(w.seen.Gap, units.Seconds(time.Since(w.answered)))
	if err == nil {
		w.answered = time.Now()
	} else {
		w.seen.Failed, w.seen.LastFailure = w.seen.Failed+1, err.Error()
	}
}

// awaitAnswer waits for the next good answer, so that the repair does not pass for a failover.
func (w *URLWatch) awaitAnswer(ctx context.Context) {
	for began, again := time.Now(), true; again && phase.Pause(ctx, fetchEvery); {
		w.mu.Lock()
		again = !w.answered.After(began)
		w.mu.Unlock()
	}
}

// End waits for the requests that are under way, and returns the measurements.
func (w *URLWatch) End() Fetches {
	w.stop()
	w.running.Wait()
	return w.seen
}

func (d *drillRun) watchURLs(ctx context.Context) (all []*URLWatch, _ error) {
	for _, u := range d.options.URLs {
		w, err := u.Watch(ctx, cmp.Or[kube.Dialer](d.Operator, &net.Dialer{}))
		if err != nil {
			return nil, err
		}
		all = append(all, w)
	}
	return all, nil
}
