// Package issuer is an OpenID Connect issuer for tests.
package issuer

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	certutil "k8s.io/client-go/util/cert"
)

// Issuer serves discovery and its key by HTTPS until the test ends.
type Issuer struct {
	URL string
	CA  string // PEM
	key *rsa.PrivateKey
}

// Start listens on a free port of ip.
func Start(t *testing.T, ip string) *Issuer {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)
	chain, serverKey, err := certutil.GenerateSelfSignedCertKey(ip, nil, nil)
	must(err)
	pair, err := tls.X509KeyPair(chain, serverKey)
	must(err)
	listener, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	must(err)
	i := &Issuer{URL: "https://" + listener.Addr().String(), CA: string(chain), key: key}
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer": %q, "jwks_uri": %q}`, i.URL, i.URL+"/keys")
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys": [{"kty": "RSA", "e": "AQAB", "n": %q}]}`, base64.RawURLEncoding.EncodeToString(key.N.Bytes()))
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}, TLS: &tls.Config{Certificates: []tls.Certificate{pair}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return i
}

// Token returns a new token for the audience "kubernetes": subject ada, group admins, and the claim team.
func (i *Issuer) Token(t *testing.T, team string) string {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodRS256, jwt.MapClaims{
		"iss": i.URL, "aud": "kubernetes", "sub": "ada", "groups": []string{"admins"}, "team": team,
		"exp": time.Now().Add(time.Hour).Unix(), "jti": rand.Text(), // API servers cache their verdict on a token
	}).SignedString(i.key)
	if err != nil {
		t.Fatal(err)
	}
	return token
}
