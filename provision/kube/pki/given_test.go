package pki_test

import (
	"bytes"
	"crypto/x509"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/casets"
)

type files map[string][]byte

func (f files) read(name string) ([]byte, error) {
	if content, ok := f[name]; ok {
		return content, nil
	}
	return nil, fs.ErrNotExist
}

func (f files) load() (*pki.CASet, error) { return pki.LoadGiven(f.read, generated, time.Now()) }

func generated() (*pki.CASet, error) {
	pair, err := casets.Pair()
	return pair[0], err
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func filesOf(set *pki.CASet) files {
	all := files{}
	for _, f := range set.Files() {
		all[strings.TrimPrefix(f.Path, templates.PKIDir+"/")] = f.Content
	}
	return all
}

// whole returns the eight files, with these among them.
func whole(own files) files {
	all := filesOf(must(generated()))
	maps.Copy(all, own)
	return all
}

func mayIssueCAs(c *x509.Certificate) { c.MaxPathLenZero = false }

// logsIn verifies a client's chain as the API server and etcd do.
func logsIn(chain, trusted []byte) bool {
	certs := must(cert.ParseCertsPEM(chain))
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	o.Roots.AppendCertsFromPEM(trusted)
	o.Intermediates.AppendCertsFromPEM(chain)
	_, err := certs[0].Verify(o)
	return err == nil
}

func TestOnlyTheIntermediateItselfIssuesLogins(t *testing.T) {
	root := casets.Root(t)
	policy := root.CA(t, "Policy CA", mayIssueCAs)
	own := policy.CA(t, "Cluster CA")
	strangers := []casets.Issued{root, policy, root.CA(t, "Mail CA"), policy.CA(t, "Cluster CA")}
	for form, file := range map[string][]byte{
		"with its chain":   own.Chain,
		"alone":            own.PEM(),
		"without the root": slices.Concat(own.PEM(), policy.PEM()),
		"the root first":   slices.Concat(root.PEM(), policy.PEM(), own.PEM()),
	} {
		for _, name := range []string{pki.CACert, pki.EtcdCACert, pki.FrontProxyCACert} {
			set, err := whole(files{name: file, strings.TrimSuffix(name, "crt") + "key": own.KeyPEM}).load()
			if err != nil {
				t.Fatalf("%s %s: %v", name, form, err)
			}
			trusted := filesOf(set)[name]
			if !logsIn(own.Admin(t).Chain, trusted) {
				t.Errorf("%s %s: its own certificate is rejected", name, form)
			}
			for _, ca := range strangers {
				if logsIn(ca.Admin(t).Chain, trusted) {
					t.Errorf("%s %s: a certificate of %s logs in", name, form, ca.Cert.Subject)
				}
			}
			if _, err := pki.Load(filesOf(set).read, time.Now()); err != nil || len(set.TrustedIssuers()) > 0 {
				t.Errorf("%s %s, read from a master: %v, %q", name, form, err, set.TrustedIssuers())
			}
		}
	}
}

// OpenSSL stands for HAProxy and for clients in Python. It verifies more strictly than Go.
func TestWhatAnIntermediateSignsVerifiesInTheClusterAndInTheCompany(t *testing.T) {
	root := casets.Root(t)
	own := root.CA(t, "Cluster CA")
	given := files{pki.CACert: own.Chain, pki.CAKey: own.KeyPEM}
	set := must(given.load())
	leaf := must(set.NodeCertificate(time.Now(), "w-1", []netip.Addr{netip.MustParseAddr("192.0.2.31")}, root.Key.Public()))
	dir := t.TempDir()
	for name, content := range (files{"leaf": leaf, "cluster": set.CAPEM(), "root": root.PEM(), "own": own.PEM()}) {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, trust := range [][]string{{"-CAfile", "cluster"}, {"-CAfile", "root", "-untrusted", "own"}, {"-CAfile", "cluster", "-untrusted", "own"}} {
		verify := exec.CommandContext(t.Context(), "openssl", slices.Concat([]string{"verify", "-x509_strict", "-purpose", "sslserver"}, trust, []string{"leaf"})...)
		verify.Dir = dir
		if out, err := verify.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", trust, err, out)
		}
	}
	if !bytes.Equal(must(given.load()).CAPEM(), set.CAPEM()) {
		t.Error("the next run makes another ca.crt")
	}
}

func TestGivenFilesThatAreRefused(t *testing.T) {
	root := casets.Root(t)
	policy := root.CA(t, "Policy CA", mayIssueCAs)
	own, other := policy.CA(t, "Cluster CA"), casets.Root(t)
	bound := root.CA(t, "Web CA", func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} })
	server := root.Admin(t)
	for want, given := range map[string]files{
		`etcd/ca.crt: its chain has a gap: the file has "CN=Example Root CA,O=Example", but not "CN=Policy CA,O=Example"`: whole(
			files{pki.EtcdCACert: slices.Concat(own.PEM(), root.PEM()), pki.EtcdCAKey: own.KeyPEM}),
		"etcd/ca.crt is in the chain of ca.crt": whole(
			files{pki.CACert: own.Chain, pki.CAKey: own.KeyPEM, pki.EtcdCACert: root.Chain, pki.EtcdCAKey: root.KeyPEM}),
		"ca.crt: it holds 2 certificates":  {pki.CACert: slices.Concat(own.Chain, other.PEM()), pki.CAKey: own.KeyPEM},
		"ca.crt: ca.key is not its key":    {pki.CACert: own.Chain, pki.CAKey: other.KeyPEM},
		"ca.crt: it is not a CA":           {pki.CACert: server.Chain, pki.CAKey: server.KeyPEM},
		"ca.crt: the cluster would reject": {pki.CACert: bound.Chain, pki.CAKey: bound.KeyPEM},
		"missing etcd/ca.key":              {pki.CACert: own.Chain, pki.CAKey: own.KeyPEM, pki.EtcdCACert: other.Chain},
		"missing ca.key":                   {pki.CACert: own.Chain},
	} {
		if _, err := given.load(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %s\ngot  %v", want, err)
		}
	}
}

func TestFilesOfRootsStayAsTheyAreGiven(t *testing.T) {
	root, monitoring := casets.Root(t), casets.Root(t)
	given := whole(files{pki.EtcdCACert: slices.Concat([]byte("# ours\n"), root.PEM(), monitoring.PEM()), pki.EtcdCAKey: root.KeyPEM})
	if got := filesOf(must(given.load())); !maps.EqualFunc(got, given, bytes.Equal) {
		t.Errorf("etcd/ca.crt is now\n%s", got[pki.EtcdCACert])
	}
}

func TestAnInstalledChainIsNamed(t *testing.T) {
	own := casets.Root(t).CA(t, "etcd CA")
	installed := must(pki.Load(whole(files{pki.EtcdCACert: own.Chain, pki.EtcdCAKey: own.KeyPEM}).read, time.Now()))
	if got := installed.TrustedIssuers(); !slices.Equal(got, []string{pki.EtcdCACert}) {
		t.Errorf("got %q", got)
	}
}
