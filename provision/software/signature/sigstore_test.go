package signature

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func sample(name string) string { return string(must(os.ReadFile("testdata/" + name))) }

// outcomes pairs each result with a part of the expected error, or "" for success.
type outcomes map[string]struct {
	err  error
	want string
}

func (all outcomes) check(t *testing.T) {
	t.Helper()
	for name, o := range all {
		if (o.err == nil) != (o.want == "") || o.err != nil && !strings.Contains(o.err.Error(), o.want) {
			t.Errorf("%s: got %v, want %q", name, o.err, o.want)
		}
	}
}

var otherSum = strings.Repeat("0", 64)

func TestRealKubernetesFile(t *testing.T) {
	const sum = "982dfe7eb5c27120de6262d30fa3e8029bc1da9e632ce70570e9c921d2851fc2"
	up, id := Upstream(), KubernetesFiles
	sig, cert := []byte(sample("kubectl.sig")), []byte(sample("kubectl.cert"))
	outcomes{
		"as served":        {up.Blob(sum, sig, cert, id), ""},
		"final newlines":   {up.Blob(sum, append(sig, '\n'), append(cert, '\n'), id), ""},
		"plain PEM":        {up.Blob(sum, sig, must(base64.StdEncoding.DecodeString(string(cert))), id), ""},
		"another file":     {up.Blob(otherSum, sig, cert, id), "does not match"},
		"a longer sum":     {up.Blob(sum+"00", sig, cert, id), "64 hex digits"},
		"another subject":  {up.Blob(sum, sig, cert, KubernetesImages), `signed by "krel-staging@`},
		"another issuer":   {up.Blob(sum, sig, cert, Identity{id.Subject, "https://example.com"}), "signed by"},
		"empty signature":  {up.Blob(sum, nil, cert, id), "does not match"},
		"HTML signature":   {up.Blob(sum, []byte("<html>"), cert, id), "invalid signature"},
		"no certificate":   {up.Blob(sum, sig, nil, id), "invalid certificate"},
		"trust without CA": {must(Parse([]byte(runcKeyring))).Blob(sum, sig, cert, id), "not trusted"},
	}.check(t)
}

func TestRealKubernetesImage(t *testing.T) {
	const (
		digest = "sha256:f34016d3a494f9544a16137c9bba49d8756c574a0a1baf96257903409ef82f77"
		ref    = "registry.k8s.io/cluster-api/cluster-api-controller"
	)
	up, id := Upstream(), KubernetesImages
	payload, sig, cert := []byte(sample("image.json")), sample("image.sig"), sample("image.pem")
	outcomes{
		"by tag":          {up.Image(digest, ref+":v1.5.0", payload, sig, cert, id), ""},
		"by digest":       {up.Image(digest, ref+"@"+digest, payload, sig, cert, id), ""},
		"from a mirror":   {up.Image(digest, "mirror:5000/cluster-api-controller", payload, sig, cert, id), ""},
		"another image":   {up.Image(digest, "registry.k8s.io/etcd", payload, sig, cert, id), "is for image"},
		"another digest":  {up.Image("sha256:"+otherSum, ref, payload, sig, cert, id), "is for digest"},
		"changed payload": {up.Image(digest, ref, append(payload, ' '), sig, cert, id), "does not match"},
		"another subject": {up.Image(digest, ref, payload, sig, cert, KubernetesFiles), "signed by"},
	}.check(t)
}

func TestRealAttestations(t *testing.T) {
	const sum = "49a3aa6075e0f49f82843e74b5baa614ad2a588e6675612bf108a0a008c5ac25"
	up, containerd := Upstream(), Containerd("v2.4.3")
	id := Identity{"https://github.com/github/artifact-attestations-workflows/.github/workflows/attest.yml@09b495c3f12c7881b3cc17209a327792065c1a1d", containerd.Issuer}
	npmID := Identity{"https://github.com/sigstore/sigstore-js/.github/workflows/release.yml@refs/heads/main", containerd.Issuer}
	github, npm := sample("github.sigstore.json"), sample("npm.sigstore.json")
	outcomes{
		"version 0.3":                           {up.Attestation(sum, []byte(github), id), ""},
		"version 0.1 verifies, but has SHA-512": {up.Attestation(sum, []byte(npm), npmID), "lists no file"},
		"the second bundle":                     {up.Attestation(sum, []byte(npm+"\n"+github), id), ""},
		"signer of one, file of the other":      {up.Attestation(sum, []byte(npm+"\n"+github), npmID), "signed by"},
		"another file":                          {up.Attestation(otherSum, []byte(github), id), "lists no file"},
		"no sum":                                {up.Attestation("", []byte(npm), npmID), "64 hex digits"},
		"another workflow":                      {up.Attestation(sum, []byte(github), containerd), "containerd/containerd/.github/workflows/release.yml@refs/tags/v2.4.3"},
		"changed payload":                       {up.Attestation(sum, []byte(strings.ReplaceAll(github, `"eyJfdHlw`, `"ICAgeyJfdHlw`)), id), "does not match"},
		"truncated":                             {up.Attestation(sum, []byte(github[:500]), id), "invalid attestation"},
		"not a bundle":                          {up.Attestation(sum, []byte("{}"), id), "invalid attestation"},
		"empty":                                 {up.Attestation(sum, nil, id), "lists no file"},
	}.check(t)
}

func TestCertificateRules(t *testing.T) {
	key, id := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), KubernetesImages
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true, NotBefore: time.Unix(0, 0), NotAfter: time.Unix(100, 0)}
	issue := func(c *x509.Certificate) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, c, ca, key.Public(), key))})
	}
	verify := func(kind string, issued int64, issuerV2 string, usage ...x509.ExtKeyUsage) error {
		cert := issue(&x509.Certificate{
			NotBefore: time.Unix(issued, 0), NotAfter: time.Unix(issued+1, 0), ExtKeyUsage: usage, EmailAddresses: []string{id.Subject},
			ExtraExtensions: []pkix.Extension{{Id: oidIssuerV1, Value: []byte(google)}, {Id: oidIssuerV2, Value: []byte(issuerV2)}},
		})
		payload := []byte(`{"critical":{"type":"` + kind + `"}}`)
		sum := sha256.Sum256(payload)
		sig := base64.StdEncoding.EncodeToString(must(ecdsa.SignASN1(rand.Reader, key, sum[:])))
		return must(Parse(issue(ca))).Image("", "", payload, sig, string(cert), id)
	}
	const kind, googleDER, code = "cosign container image signature", "\x0c\x1b" + google, x509.ExtKeyUsageCodeSigning
	outcomes{
		"the CA expired later":   {verify(kind, 50, googleDER, code), ""},
		"the CA expired before":  {verify(kind, 150, googleDER, code), "not trusted"},
		"no usage":               {verify(kind, 50, googleDER), "not for code signing"},
		"a server's certificate": {verify(kind, 50, googleDER, x509.ExtKeyUsageServerAuth), "not for code signing"},
		"the new issuer wins":    {verify(kind, 50, "\x0c\x01x", code), `(issuer "x")`},
		"invalid new issuer":     {verify(kind, 50, "x", code), `(issuer "")`},
		"another payload type":   {verify("sbom", 50, googleDER, code), `type "sbom"`},
	}.check(t)
}
