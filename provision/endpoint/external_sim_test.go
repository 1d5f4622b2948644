package endpoint_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/endpoint"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/preflight"
	"github.com/ha-install/ha-install/test/casets"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/scenario"
	"github.com/ha-install/ha-install/test/sim"
)

// externally is the test's cluster behind a balancer of the user's own.
func externally(t *testing.T) *inventory.Cluster {
	c := clusters.BalancedOnMasters(clusters.Prod())
	c.Spec.LoadBalancer = inventory.LoadBalancer{Mode: inventory.BalancerExternal}
	c.Spec.Endpoint.Port = 6443
	return c
}

// servedBy is a server's certificate that a CA of the tests has issued for an address.
func servedBy(t *testing.T, ca *pki.CASet, address string) *tls.Certificate {
	t.Helper()
	pem := map[string][]byte{}
	for _, f := range ca.Files() {
		pem[strings.TrimPrefix(f.Path, kubehost.PKIDir+"/")] = f.Content
	}
	pair, err := tls.X509KeyPair(pem[pki.CACert], pem["ca.key"])
	if err != nil {
		t.Fatal(err)
	}
	parent, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	leaf := &x509.Certificate{SerialNumber: big.NewInt(7), Subject: pkix.Name{CommonName: "kube-apiserver"}, IPAddresses: []net.IP{net.ParseIP(address)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(48 * time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	der, err := x509.CreateCertificate(rand.Reader, leaf, parent, key.Public(), pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// TestExternalBalancerIsCheckedBeforeAnybodyJoins has a running cluster grow
// through balancers that are not fit for it: nothing is changed.
func TestExternalBalancerIsCheckedBeforeAnybodyJoins(t *testing.T) {
	t.Parallel()
	c, dirs := externally(t), scenario.BaseDirs(t)
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	five := scenario.WithoutCA(scenario.FiveMasters(c))
	rows := []struct {
		name    string
		outside sim.Outside
		want    string
	}{
		{"a stale backend of another CA", sim.Outside{Other: servedBy(t, sets[1], c.Spec.Endpoint.Host)}, "not this cluster's CA: a stale backend"},
		{"a stale backend of another CA, for another name", sim.Outside{Other: servedBy(t, sets[1], "198.51.100.99")}, "not this cluster's CA: a stale backend"},
		{"a server of this CA that is no master", sim.Outside{Other: servedBy(t, sets[0], c.Spec.Endpoint.Host)}, "not a master in the inventory"},
		{"a certificate without the endpoint's name", sim.Outside{Other: servedBy(t, sets[0], "198.51.100.99")}, "not valid for 198.51.100.100 but for 198.51.100.99"},
		{"no hairpin", sim.Outside{NoHairpin: true}, "cp-1: 3 of "},
		{"a master that is not among the backends", sim.Outside{Without: "cp-2"}, "no connection reaches cp-2"},
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, five)
		w.Slow, w.Outside = true, &sim.Outside{}
		scenario.Running(t, w, c, dirs[0])
		for _, row := range rows {
			w.Outside = &row.outside
			w.Begin(t.Context(), nil)
			before := w.Snapshot(nil)
			_, err := scenario.ApplyAll(t.Context(), w, five, dirs[1], nil, nil)
			var unfit *endpoint.BalancerError
			if !errors.As(err, &unfit) || !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: %v, wanted %q", row.name, err, row.want)
			}
			if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
				t.Errorf("%s: hosts were changed (-before +after):\n%s", row.name, diff)
			}
		}
		w.Outside = &sim.Outside{}
		scenario.Running(t, w, five, dirs[1])
		if bad := scenario.Unfinished(w, five); bad != "" {
			t.Error(bad)
		}
	})
}

// TestExternalBalancerOfANewCluster is found out before anything is changed
// where somebody else answers, and before the first join where it takes an API
// server to tell.
func TestExternalBalancerOfANewCluster(t *testing.T) {
	t.Parallel()
	c, dirs := externally(t), scenario.BaseDirs(t)
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow, w.Outside = true, &sim.Outside{Other: servedBy(t, sets[1], "198.51.100.99")}
		before := w.Snapshot(nil)
		_, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, nil)
		var found *preflight.Failure
		if !errors.As(err, &found) {
			t.Errorf("a stale backend: %v, wanted preflight to find it", err)
		}
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Errorf("hosts were changed (-before +after):\n%s", diff)
		}
		w.Outside = &sim.Outside{NoHairpin: true}
		_, err = scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, nil)
		var unfit *endpoint.BalancerError
		if !errors.As(err, &unfit) || !strings.Contains(err.Error(), "cp-1: 3 of 3 connections failed") {
			t.Errorf("no hairpin: %v", err)
		}
		if diff := cmp.Diff([]string{"cp-1 voter"}, w.Votes()); diff != "" {
			t.Errorf("members (-want +got):\n%s", diff)
		}
		w.Outside = &sim.Outside{}
		scenario.Running(t, w, scenario.WithoutCA(c), dirs[1])
		if bad := scenario.Unfinished(w, c); bad != "" {
			t.Error(bad)
		}
	})
}
