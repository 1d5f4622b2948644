package simulated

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
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// externallyBalanced returns the test cluster behind an external balancer.
func externallyBalanced() *inventory.Cluster {
	c := clusters.BalancedOnMasters(clusters.Prod())
	c.Spec.LoadBalancer = inventory.LoadBalancer{Mode: inventory.BalancerExternal}
	c.Spec.Endpoint.Port = 6443
	return c
}

// servedBy returns a serving certificate for address, issued by ca.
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

// Adding masters through a broken balancer fails before it changes anything.
func TestExternalBalancerIsCheckedBeforeJoins(t *testing.T) {
	t.Parallel()
	c, dirs := externallyBalanced(), scenario.BaseDirs(t)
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
		{
			"a stale backend of another CA",
			sim.Outside{Other: servedBy(t, sets[1], c.Spec.Endpoint.Host)},
			"not this cluster's CA: a stale backend",
		},
		{
			"a stale backend of another CA, for another name",
			sim.Outside{Other: servedBy(t, sets[1], "198.51.100.99")},
			"not this cluster's CA: a stale backend",
		},
		{
			"a server of this CA that is not a master",
			sim.Outside{Other: servedBy(t, sets[0], c.Spec.Endpoint.Host)},
			"not a master in the inventory",
		},
		{
			"a certificate without the endpoint's name",
			sim.Outside{Other: servedBy(t, sets[0], "198.51.100.99")},
			"not valid for 198.51.100.100 but for 198.51.100.99",
		},
		{"no hairpin", sim.Outside{NoHairpin: true}, "cp-1: 3 of "},
		{"a master that is not among the backends", sim.Outside{Without: "cp-2"}, "no connection reaches cp-2"},
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, five)
		w.Slow, w.Outside = true, &sim.Outside{}
		scenario.MustApply(t, w, c, dirs[0])
		for _, row := range rows {
			w.Outside = &row.outside
			w.Begin(t.Context(), nil)
			before := w.Snapshot(nil)
			_, err := scenario.ApplyAll(t.Context(), w, five, dirs[1], nil, nil)
			var broken *endpoint.BalancerError
			if !errors.As(err, &broken) || !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: %v, wanted %q", row.name, err, row.want)
			}
			if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
				t.Errorf("%s: hosts were changed (-before +after):\n%s", row.name, diff)
			}
		}
		w.Outside = &sim.Outside{}
		scenario.MustApply(t, w, five, dirs[1])
		if bad := scenario.Unfinished(w, five); bad != "" {
			t.Error(bad)
		}
	})
}

// Preflight finds a stale backend before any change. Faults that only show with a running API
// server are found before the first join.
func TestExternalBalancerOfANewCluster(t *testing.T) {
	t.Parallel()
	c, dirs := externallyBalanced(), scenario.BaseDirs(t)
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
		var broken *endpoint.BalancerError
		if !errors.As(err, &broken) || !strings.Contains(err.Error(), "cp-1: 3 of 3 connections failed") {
			t.Errorf("no hairpin: %v", err)
		}
		if diff := cmp.Diff([]string{"cp-1 voter"}, w.Votes()); diff != "" {
			t.Errorf("members (-want +got):\n%s", diff)
		}
		w.Outside = &sim.Outside{}
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[1])
		if bad := scenario.Unfinished(w, c); bad != "" {
			t.Error(bad)
		}
	})
}
