//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/test/helper/casets"
)

// intermediateCAs installs with a company's intermediate, and rotates to three others. None of
// them may issue a CA.
func intermediateCAs(t *testing.T) {
	recreate(t, baseHosts...)
	root := casets.Root(t)
	first := root.CA(t, "Cluster CA")
	given := writeInventory(t, nil, func(d document) { d.spec()["pki"] = map[string]any{"directory": casets.Directory(t, first)} })
	ha(t, "apply", given).want(t, 0)
	if n := ha(t, "apply", "-o", "json", given).changed(t); n != 0 {
		t.Errorf("the second apply changed %d steps", n)
	}
	const api, etcd = "6443/api/v1/nodes", "2379/version"
	strangers := []casets.Issued{root, root.CA(t, "Mail CA"), root.CA(t, "Cluster CA")}
	wantLogins(t, api, first, strangers...)

	path := writeInventory(t, nil, nil)
	cluster, ofEtcd, proxy := root.CA(t, "Cluster CA"), root.CA(t, "etcd CA"), root.CA(t, "Front Proxy CA")
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ha(t, "certs", "rotate-ca", "--from", casets.Directory(t, cluster, ofEtcd, proxy), path).want(t, 0)
	ps.unnoticed(t, "certs rotate-ca to intermediates")
	ps = startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ha(t, "certs", "rotate-ca", "--finish", path).want(t, 0)
	ps.unnoticed(t, "certs rotate-ca --finish")

	wantLogins(t, api, cluster, append(strangers, first, ofEtcd)...)
	wantLogins(t, etcd, ofEtcd, append(strangers, cluster, proxy)...)
	// Pods and the balancers verify with this file, many of them through OpenSSL.
	shell(t, "w-1", "openssl s_client -verify_return_error -CAfile /etc/kubernetes/pki/ca.crt -connect "+addressOf(t, "cp-2")+":6443 </dev/null")
	awaitFaultless(t, path, time.Minute)
	wantInUse(t, path)
}

// wantLogins asks every master's server for a page. The client trusts the company's certificate of
// own, and claims to be an administrator both by its certificate and as a front proxy.
func wantLogins(t *testing.T, page string, own casets.Issued, strangers ...casets.Issued) {
	t.Helper()
	for _, master := range masters {
		url := "https://" + net.JoinHostPort(addressOf(t, master), "") + page
		if err := getAs(t, url, own.Chain, own.Admin(t)); err != nil {
			t.Errorf("%s rejects a certificate of its own CA: %v", url, err)
		}
		for _, ca := range strangers {
			if getAs(t, url, own.Chain, ca.Admin(t)) == nil {
				t.Errorf("%s accepts a certificate of %s", url, ca.Cert.Subject)
			}
		}
	}
}

func getAs(t *testing.T, url string, trusted []byte, login casets.Issued) error {
	client, err := rest.HTTPClientFor(&rest.Config{
		Timeout: 10 * time.Second, TLSClientConfig: rest.TLSClientConfig{CAData: trusted, CertData: login.Chain, KeyData: login.KeyPEM},
	})
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"X-Remote-User": {"root"}, "X-Remote-Group": {"system:masters"}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("it answers %s", response.Status)
	}
	return nil
}
