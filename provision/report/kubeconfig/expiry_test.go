package kubeconfig

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestExpiringContextsOfThisCluster(t *testing.T) {
	const day, admin = 24 * time.Hour, "kubernetes-admin"
	c, now := clusters.Prod(), time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	ours := "https://" + c.Spec.Endpoint.Address()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	for _, row := range []struct {
		server, user   string
		lifetime, left time.Duration
		want           string
	}{
		{ours, admin, 365 * day, -day, "a in your kubeconfig expired at 2027-01-03 12:00:00: run ha-install kubeconfig INVENTORY"},
		{serverAt(c.ControlPlanes()[1].Address), admin, 365 * day, 29 * day, "expires at 2027-02-02 12:00:00"},
		{ours, admin, 365 * day, 31 * day, ""},
		{"https://other.example:6443", admin, 365 * day, -day, ""},
		{ours, "jane", 12 * time.Hour, 11 * time.Hour, ""},
		{ours, "jane", 12 * time.Hour, time.Hour, "run ha-install kubeconfig user jane INVENTORY"},
	} {
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: row.user}, NotBefore: now.Add(row.left - row.lifetime), NotAfter: now.Add(row.left)}
		der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		all := Expiring(&clientcmdapi.Config{
			Clusters:  map[string]*clientcmdapi.Cluster{"c": {Server: row.server}},
			AuthInfos: map[string]*clientcmdapi.AuthInfo{"u": {ClientCertificateData: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})}, "oidc": {}},
			Contexts: map[string]*clientcmdapi.Context{
				"a": {Cluster: "c", AuthInfo: "u"}, "b": {Cluster: "c", AuthInfo: "u"}, "token": {Cluster: "c", AuthInfo: "oidc"}, "broken": {Cluster: "gone"},
			},
		}, c, now)
		if row.want == "" && len(all) > 0 || row.want != "" && (len(all) != 1 || !strings.Contains(all[0].Warning(now), row.want)) {
			t.Errorf("got %+v, want %q", all, row.want)
		}
	}
}
