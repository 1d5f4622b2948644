package sshconn

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

// verify shows a key to the verifier of the host cp-1.example.com.
func verify(t *testing.T, key ssh.PublicKey, knownHosts string, pinned ...string) error {
	t.Helper()
	v, err := newVerifier(Config{Name: "cp-1", Address: "cp-1.example.com", Port: 22, HostKeys: pinned,
		KnownHosts: []string{resaved.File(t, knownHosts)}})
	if err != nil {
		return err
	}
	return v.check("", &net.TCPAddr{}, key)
}

func entry(hosts string, key ssh.PublicKey) string {
	return hosts + " " + string(ssh.MarshalAuthorizedKey(key))
}

// certify has ssh-keygen sign a new host key with a new authority.
func certify(t *testing.T, flags ...string) *ssh.Certificate {
	t.Helper()
	dir := t.TempDir()
	for _, arguments := range [][]string{
		{"-t", "ed25519", "-N", "", "-f", "ca"},
		{"-t", "ed25519", "-N", "", "-f", "host"},
		append(flags, "-s", "ca", "-h", "-I", "fleet", "host.pub"),
	} {
		keygen := exec.Command("ssh-keygen", arguments...)
		keygen.Dir = dir
		if out, err := keygen.CombinedOutput(); err != nil {
			t.Fatalf("ssh-keygen %q: %v: %s", arguments, err, out)
		}
	}
	return ReadPublic(filepath.Join(dir, "host-cert.pub")).(*ssh.Certificate)
}

func TestAHostCertificateWithoutNamesCountsWhereItsAuthorityDoes(t *testing.T) {
	cert, expired, foreign := certify(t), certify(t, "-V", "-2d:-1d"), certify(t, "-n", "cp-2.example.com")
	forged, stripped := *cert, *foreign
	forged.Key, stripped.ValidPrincipals = sshd.NewKey(t).PublicKey(), nil
	trust := func(c *ssh.Certificate) string { return entry("@cert-authority *.example.com", c.SignatureKey) }
	for name, row := range map[string]struct {
		cert     *ssh.Certificate
		known    string
		accepted bool
	}{
		"its authority is trusted":     {cert, trust(cert), true},
		"trusted for other hosts":      {cert, entry("@cert-authority *.example.org", cert.SignatureKey), false},
		"another authority is trusted": {cert, trust(foreign), false},
		"its authority is revoked":     {cert, trust(cert) + entry("@revoked *", cert.SignatureKey), false},
		"it is revoked":                {cert, trust(cert) + entry("@revoked *", cert), false},
		"it has expired":               {expired, trust(expired), false},
		"its key was exchanged":        {&forged, trust(cert), false},
		"it names another host":        {foreign, trust(foreign), false},
		"that name was taken out":      {&stripped, trust(foreign), false},
	} {
		if err := verify(t, row.cert, row.known); (err == nil) != row.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestADamagedLineOfKnownHostsIsRefusedBesideGoodOnes(t *testing.T) {
	key := sshd.NewKey(t).PublicKey()
	good, revoked := entry("cp-1.example.com", key), entry("@revoked *", key)
	for name, damaged := range map[string]string{
		"cut off":          revoked[:len(revoked)-9] + "\n",
		"a wrapped tail":   revoked[len(revoked)-9:],
		"joined":           strings.TrimSpace(revoked) + good,
		"a misspelt mark":  entry("@revoke *", key),
		"the wrong type":   strings.Replace(revoked, key.Type(), ssh.KeyAlgoRSA, 1),
		"without any host": entry("@revoked", key),
	} {
		if err := verify(t, key, "# fleet\n\n"+good+damaged); err == nil || !strings.Contains(err.Error(), ":4: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDSAKeysAreIgnored(t *testing.T) {
	dsa, err := os.ReadFile("testdata/dsa.pub")
	if err != nil {
		t.Fatal(err)
	}
	key, other := sshd.NewKey(t).PublicKey(), sshd.NewKey(t).PublicKey()
	old := knownhosts.HashHostname("cp-1.example.com") + " " + string(dsa) + "@revoked * " + string(dsa)
	known, pinned := entry("cp-1.example.com", key), string(ssh.MarshalAuthorizedKey(key))
	for name, row := range map[string]struct {
		err  error
		want string
	}{
		"beside the known key":  {verify(t, key, old+known), ""},
		"beside another key":    {verify(t, other, old+known), ":3"},
		"known alone":           {verify(t, key, old), ssh.FingerprintSHA256(key)},
		"beside the pinned key": {verify(t, key, "", string(dsa), pinned), ""},
		"pinned alone":          {verify(t, key, known, string(dsa)), "DSA"},
	} {
		if (row.err == nil) != (row.want == "") || row.err != nil && !strings.Contains(row.err.Error(), row.want) {
			t.Errorf("%s: %v, want %q", name, row.err, row.want)
		}
	}
}
