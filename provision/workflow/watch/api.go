package watch

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// probeTimeout bounds a question to an API server or a balancer.
const probeTimeout = 4 * time.Second

// apiServers keeps a client for each master, until this master's credentials change.
type apiServers struct {
	kubeconfig []byte
	clients    map[string]*kube.Client // by host name
}

// probe returns the state of each master's API server.
func (a *apiServers) probe(ctx context.Context, from Master, masters []inventory.Host) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	kubeconfig, unread := from.ReadFile(ctx, kubehost.AdminConf)
	former := a.clients
	if !bytes.Equal(kubeconfig, a.kubeconfig) {
		former = nil
	}
	a.kubeconfig, a.clients = kubeconfig, map[string]*kube.Client{}
	states := map[string]string{}
	var mu sync.Mutex
	parallel.Range(masters, func(_ int, ih inventory.Host) {
		address := net.JoinHostPort(ih.IP().String(), layout.APIPort)
		client, err := former[ih.Name], unread
		if err == nil && (client == nil || client.Server != "https://"+address) {
			client, err = kube.NewClient(from, address, kubeconfig, nil)
		}
		if err == nil {
			err = client.Readyz(ctx)
		}
		mu.Lock()
		defer mu.Unlock()
		a.clients[ih.Name], states[ih.Name] = client, facts.StatusText(err)
	})
	return states
}

// ready returns the clients of the servers that are ready, with that of the named master first.
func (a *apiServers) ready(first string, states map[string]string) (clients []*kube.Client) {
	for _, name := range slices.Sorted(maps.Keys(states)) {
		switch {
		case states[name] != facts.OK:
		case name == first:
			clients = slices.Insert(clients, 0, a.clients[name])
		default:
			clients = append(clients, a.clients[name])
		}
	}
	return clients
}

// probeEndpoint also connects to each balancer at its own address, because the VIP hides the loss of one.
func probeEndpoint(ctx context.Context, from Master, c *inventory.Cluster) (e facts.Endpoint, balancers map[string]error) {
	if c.Spec.Endpoint.Host == "" {
		return e, nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ca, _ := from.ReadFile(ctx, certs.CAs[0].Path) // without it, the handshake says why
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: c.Spec.Endpoint.Host, MinVersion: tls.VersionTLS12}
	config.RootCAs.AppendCertsFromPEM(ca)
	e.Address = c.Spec.Endpoint.Address()
	var wg sync.WaitGroup
	wg.Go(func() {
		if _, err := endpoint.Handshake(ctx, from, e.Address, config); err != nil {
			e.Err = endpoint.Describe(err)
		}
	})
	hosts := c.Balancers()
	failures := parallel.Map(hosts, func(ih inventory.Host) error {
		conn, err := from.DialContext(ctx, "tcp", net.JoinHostPort(ih.IP().String(), strconv.Itoa(c.Spec.Endpoint.Port)))
		if err == nil {
			client := tls.Client(conn, config)
			_ = client.HandshakeContext(ctx) // it only spares the API server's log a line; its failure is that server's
			_ = client.Close()
		}
		return err
	})
	wg.Wait()
	balancers = map[string]error{}
	for i, ih := range hosts {
		balancers[ih.Name] = failures[i]
	}
	return e, balancers
}

// isSilence reports whether a dial got no answer at all.
func isSilence(err error) bool {
	timeout, is := errors.AsType[net.Error](err)
	return is && timeout.Timeout() || errors.Is(err, os.ErrDeadlineExceeded)
}
