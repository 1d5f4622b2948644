package pki

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/cert"
)

// rotations returns one to generated CAs, and one to given CAs that have the old ones' names.
func rotations(t *testing.T) map[string]*Rotation {
	t.Helper()
	all := map[string]*Rotation{}
	for name, given := range map[string]func(string) ([]byte, error){"generated": nil, "given": from(sets[1].files)} {
		made, err := NewRotation(sets[0], given, today)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := made.Encode()
		if err == nil {
			all[name], err = DecodeRotation(stored)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func TestAReissuedCertificateVerifiesAgainstEitherCA(t *testing.T) {
	key := sets[1].etcd.key // any RSA key
	old, err := sets[0].NodeCertificate(today, "cp-1", []netip.Addr{netip.MustParseAddr("198.51.100.21")}, key.Public())
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range rotations(t) {
		text, newKey, err := r.Reissue(old, sets[1].files[EtcdCAKey], today.Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(text, newKey)
		if err != nil {
			t.Fatal(err)
		}
		if public, ok := pair.Leaf.PublicKey.(*rsa.PublicKey); !ok || public.Equal(key.Public()) {
			t.Errorf("%s: want a new RSA key, got a %T", name, pair.Leaf.PublicKey)
		}
		if !pair.Leaf.NotAfter.Equal(r.Next.ca.cert.NotAfter) || pair.Leaf.Subject.String() != "CN=system:node:cp-1,O=system:nodes" {
			t.Errorf("%s: %s until %s", name, pair.Leaf.Subject, pair.Leaf.NotAfter)
		}
		for which, ca := range map[string][]byte{"old": sets[0].CAPEM(), "new": r.Next.CAPEM(), "both": r.Trust()} {
			if err := verifyBothWays(t, text, ca); err != nil {
				t.Errorf("%s CAs, %s trusted: %v", name, which, err)
			}
		}
		if verifyBothWays(t, text, sets[0].EtcdCAPEM()) == nil || verifyBothWays(t, old, r.Next.CAPEM()) == nil {
			t.Errorf("%s: a certificate verifies against a CA that has nothing to do with it", name)
		}
	}
}

func TestAReissuedLoginKeepsItsLifetime(t *testing.T) {
	old, key, err := sets[0].ClientCertificate(today, "system:node:cp-1", []string{"system:nodes"}, 48*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range rotations(t) {
		text, _, err := r.Reissue(old, key, today.Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		if leaf, err := firstCertificate(text); err != nil || !leaf.NotAfter.Equal(today.Add(49*time.Hour)) {
			t.Errorf("%s: %+v, %v", name, leaf, err)
		}
	}
}

// verifyBothWays verifies a server's chain with Go, and with OpenSSL as HAProxy does.
func verifyBothWays(t *testing.T, chain, ca []byte) error {
	roots, _ := cert.NewPoolFromBytes(ca)
	between, _ := cert.NewPoolFromBytes(chain)
	leaf, _ := firstCertificate(chain)
	at := today.Add(2 * time.Hour)
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, DNSName: "198.51.100.21", CurrentTime: at}); err != nil {
		return err
	}
	dir := t.TempDir()
	for name, content := range map[string][]byte{"chain": chain, "ca": ca} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("openssl", "verify", "-attime", fmt.Sprint(at.Unix()), "-CAfile", "ca", "-untrusted", "chain", "chain")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("openssl: %w: %s", err, out)
	}
	return nil
}

func TestWhatIsReissued(t *testing.T) {
	r := rotations(t)["generated"]
	issue := func(by func(time.Time, string, []string, time.Duration) ([]byte, []byte, error)) (chain, key []byte) {
		chain, key, err := by(today, "jane", nil, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return chain, key
	}
	old, oldKey := issue(sets[0].ClientCertificate)
	next, nextKey := issue(r.ClientCertificate)
	foreign, foreignKey := issue(sets[1].ClientCertificate)
	for _, row := range []struct {
		name               string
		chain, key         []byte
		wantChain, wantKey bool
	}{
		{"one of the old CA", old, oldKey, true, true},
		{"one whose key stays on its host", old, nil, true, false},
		{"one of the new CA", next, nextKey, false, false},
		{"a new certificate beside the old key", next, oldKey, true, true},
		{"the old certificate beside a new key", old, nextKey, true, true},
		{"one of another CA with the same name", foreign, foreignKey, false, false},
	} {
		chain, key, err := r.Reissue(row.chain, row.key, today)
		if err != nil || (chain != nil) != row.wantChain || (key != nil) != row.wantKey {
			t.Errorf("%s: a certificate: %t, a key: %t, %v", row.name, chain != nil, key != nil, err)
		}
	}
}

func TestRotationRefuses(t *testing.T) {
	limited, unnamed := *sets[0], *sets[0]
	a, b := *sets[0].ca.cert, *sets[0].ca.cert
	a.MaxPathLenZero, b.SubjectKeyId = true, nil
	limited.ca.cert, unnamed.ca.cert = &a, &b
	partial := maps.Clone(sets[1].files)
	delete(partial, EtcdCAKey)
	for want, row := range map[string]struct {
		old   *CASet
		given map[string][]byte
	}{
		"has the key of the current one": {sets[0], sets[0].files},
		"path length":                    {&limited, sets[1].files},
		"another name":                   {&unnamed, sets[1].files},
		"lack etcd/ca.key":               {sets[0], partial},
	} {
		if _, err := NewRotation(row.old, from(row.given), today); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestRotationKeepsTheServiceAccountKeyAndPrintsNoKey(t *testing.T) {
	for name, r := range rotations(t) {
		if string(r.Next.files[SAKey]) != string(sets[0].files[SAKey]) {
			t.Errorf("%s: the service accounts have another key", name)
		}
		if text := fmt.Sprintf("%v %+v %#v", r, *r, r); len(text) > 150 {
			t.Errorf("%s prints %d bytes", name, len(text))
		}
	}
}

func TestASetThatExpiresSoonLoadsForItsRotation(t *testing.T) {
	aged, err := New(time.Now().Add(24*time.Hour - caLifetime))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Load(from(aged.files), time.Now()); err == nil {
		t.Error("Load accepts it")
	}
	if _, err := LoadAtAnyAge(from(aged.files)); err != nil {
		t.Error(err)
	}
}
