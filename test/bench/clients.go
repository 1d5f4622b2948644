package main

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
)

const (
	writesASecond = 20
	requestLimit  = time.Second
	// patientLimit allows for all hosts sharing one machine.
	patientLimit = 3 * time.Second
	// steadySeconds is how long writes must succeed before a failover counts as finished.
	steadySeconds = 10
	// failoverPatience exceeds the time that client-go needs to drop a hung connection: 30 s
	// of silence plus 15 s for a ping.
	failoverPatience = 2 * time.Minute
)

// clients write while a master fails. One opens new connections; the other stays connected to
// that master. On another master it would see only the election, and the results would depend
// on the balancer's choice.
type clients struct{ fresh, lasting *probe.Probe }

// startClients starts both and waits until they write steadily. The master's
// API server has the certificate (PEM).
func startClients(ctx context.Context, endpoint *rest.Config, certificate []byte) (clients, error) {
	fresh, err := probe.Start(ctx, probe.Config{REST: endpoint, Rate: writesASecond, Timeout: requestLimit, Kind: probe.NewConnection})
	if err != nil {
		return clients{}, err
	}
	cs := clients{fresh: fresh}
	if err := cs.connect(ctx, endpoint, certificate); err != nil {
		cs.abandon()
		return clients{}, err
	}
	return cs, nil
}

// startPatient starts both as ordinary clients: requests have a longer timeout, and the
// long-lived client honours Retry-After, as client-go does.
func startPatient(ctx context.Context, endpoint *rest.Config) (clients, error) {
	var cs clients
	for _, kind := range []probe.Kind{probe.NewConnection, probe.LongLived} {
		p, err := probe.Start(ctx, probe.Config{REST: endpoint, Rate: writesASecond, Timeout: patientLimit, Kind: kind, Patient: kind == probe.LongLived})
		if err != nil {
			cs.abandon()
			return clients{}, err
		}
		if kind == probe.NewConnection {
			cs.fresh = p
		} else {
			cs.lasting = p
		}
	}
	if err := cs.awaitSteady(ctx, 2); err != nil {
		cs.abandon()
		return clients{}, err
	}
	return cs, nil
}

// connect starts long-lived clients until the balancer has sent one to the API
// server with the certificate, and it has stayed there.
func (cs *clients) connect(ctx context.Context, endpoint *rest.Config, certificate []byte) error {
	const tries = 30 // other clients also advance the round robin
	for range tries {
		lasting, seen, err := startLasting(ctx, endpoint)
		if err != nil {
			return err
		}
		if bytes.Equal(seen.last(), certificate) {
			cs.lasting = lasting
			// It may be told to move on meanwhile (goaway-chance).
			if err := cs.awaitSteady(ctx, 2); err != nil || bytes.Equal(seen.last(), certificate) {
				return err
			}
		}
		if _, err := lasting.Stop(ctx); err != nil {
			return err
		}
	}
	return fmt.Errorf("the balancer sent none of %d long-lived clients to the master that was wanted", tries)
}

func startLasting(ctx context.Context, endpoint *rest.Config) (*probe.Probe, *answering, error) {
	seen := &answering{}
	config := rest.CopyConfig(endpoint)
	if config.Dial == nil {
		config.Dial = (&net.Dialer{}).DialContext // clients without one share a connection
	}
	config.Wrap(seen.wrap)
	p, err := probe.Start(ctx, probe.Config{REST: config, Rate: writesASecond, Timeout: requestLimit, Kind: probe.LongLived})
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := p.AwaitWrites(ctx, 3); err != nil {
		p.Abandon()
		return nil, nil, err
	}
	return p, seen, nil
}

// answering records the certificate of the server that answered last.
type answering struct {
	mu          sync.Mutex
	certificate []byte // PEM, as kubeadm keeps it
}

func (a *answering) last() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.certificate
}

func (a *answering) wrap(next http.RoundTripper) http.RoundTripper {
	return roundTripper(func(r *http.Request) (*http.Response, error) {
		response, err := next.RoundTrip(r)
		if err == nil && response.TLS != nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.certificate = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: response.TLS.PeerCertificates[0].Raw})
		}
		return response, err
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// awaitSteady waits until both have written without a break for so many seconds.
func (cs clients) awaitSteady(ctx context.Context, seconds int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, failoverPatience, errors.New("it took too long"))
	defer cancel()
	var both errgroup.Group
	for _, p := range []*probe.Probe{cs.fresh, cs.lasting} {
		both.Go(func() error { return steady(ctx, p, seconds) })
	}
	return both.Wait()
}

// steady waits for consecutive seconds at the full write rate, with slack for a busy machine.
func steady(ctx context.Context, p *probe.Probe, seconds int) error {
	for inARow := 0; inARow < seconds; {
		second, cancel := context.WithTimeout(ctx, 1250*time.Millisecond)
		err := p.AwaitWrites(second, writesASecond)
		cancel()
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("waiting for %d s of steady writes: %w: %w", seconds, context.Cause(ctx), err)
		case err != nil:
			inARow = 0
		default:
			inARow++
		}
	}
	return nil
}

// stop verifies and deletes the writes, and returns the reports.
func (cs clients) stop(ctx context.Context) (fresh, lasting probe.Report, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var both errgroup.Group
	both.Go(func() (err error) { fresh, err = cs.fresh.Stop(ctx); return err })
	both.Go(func() (err error) { lasting, err = cs.lasting.Stop(ctx); return err })
	err = both.Wait()
	return fresh, lasting, err
}

// abandon ends what was not stopped.
func (cs clients) abandon() {
	for _, p := range []*probe.Probe{cs.fresh, cs.lasting} {
		if p != nil {
			p.Abandon()
		}
	}
}
