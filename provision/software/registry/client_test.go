package registry

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func TestLocate(t *testing.T) {
	for _, tc := range []struct{ mirror, repo, want string }{
		{"", "registry.k8s.io/pause", "registry.k8s.io/pause"},
		{"m.test:5000", "registry.k8s.io/coredns/coredns", "m.test:5000/coredns/coredns"},
		{"m.test/a/b/", "docker.io/x/y", "m.test/a/b/x/y"},
		{"harbor", "docker.io/nginx", "harbor/library/nginx"},
		{"https://m.test", repo, ""},
		{"me:secret@m.test", repo, ""},
		{"/prefix", repo, ""},
	} {
		parsed, err := name.NewRepository(tc.repo)
		check(t, err)
		got, err := New(nil, tc.mirror).locate(parsed)
		if got.Name() != tc.want || (err != nil) != (tc.want == "") || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%+v: got %s, %v", tc, got, err)
		}
	}
}

func TestLogins(t *testing.T) {
	for _, basic := range []bool{false, true} {
		f := newFake(t)
		f.basic, f.password = basic, "secret"
		f.image(docker, "linux/arm64", layer("a is 1"))
		for _, next := range []string{"me:old-secret", "me:secret"} {
			_, err := f.client(t).Pull(t.Context(), ref, "arm64")
			wantError(t, err, "docker login "+f.host())
			dockerConfig(t, fmt.Sprintf(`{"auths":{%q:{"auth":%q}}}`, f.host(), base64.StdEncoding.EncodeToString([]byte(next))))
		}
		f.pull(t)
	}
}

func TestAnonymousRegistryWithOwnCA(t *testing.T) {
	f := newFake(t)
	f.basic = true
	f.Server = httptest.NewTLSServer(f)
	defer f.Close()
	f.image(docker, "linux/arm64")
	_, err := f.client(t).Pull(t.Context(), ref, "arm64")
	wantError(t, err, "SSL_CERT_FILE")
	ca := filepath.Join(t.TempDir(), "ca.pem")
	check(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw}), 0o600))
	t.Setenv("SSL_CERT_FILE", ca)
	f.pull(t)
}

// plainOnly acts as a registry without TLS. It opens no socket.
type plainOnly struct{}

func (plainOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == "https" {
		return nil, tls.RecordHeaderError{}
	}
	return httptest.NewRecorder().Result(), nil
}

func TestPlainHTTPIsForLoopbackOnly(t *testing.T) {
	for host, allowed := range map[string]bool{
		"127.0.0.2:5000": true, "localhost": true, "[::1]:5000": true, "10.1.2.3:5000": false, "m.local": false, "m.localhost": false,
	} {
		located, err := New(nil, host).locate(name.MustParseReference(ref).Context())
		check(t, err)
		r := &repository{name: located}
		if err := r.login(t.Context(), authn.Anonymous, plainOnly{}); (err == nil) != allowed {
			t.Errorf("%s: %v", host, err)
		}
	}
}

func TestTags(t *testing.T) {
	type pages = map[string]http.HandlerFunc
	page := func(tags, next string) http.HandlerFunc {
		return reply(200, `{"tags":`+tags+`}`, "Link", "<"+next+`>; rel="next"`)
	}
	for _, tc := range []struct {
		pages     pages
		want, err string
	}{
		{pages{"tags/list": reply(200, `{"tags":null}`)}, "", ""},
		{pages{"tags/list": reply(307, "", "Location", "/far/1"), "/far/1": page(`["b","c"]`, "2?last=c"),
			"/far/2": page("[]", "/3"), "/3": reply(200, `{"tags":["c","a"]}`)}, "a b c", ""},
		{pages{"tags/list": page("[]", "list")}, "", "does not end"},
		{pages{"tags/list": reply(200, "")}, "", "empty"},
		{pages{"tags/list": reply(200, "<html>")}, "", "not a list of tags"},
	} {
		f := newFake(t)
		f.once = tc.pages
		got, err := f.client(t).Tags(t.Context(), repo)
		if tc.err != "" {
			wantError(t, err, tc.err)
		} else if err != nil || strings.Join(got, " ") != tc.want {
			t.Errorf("got %q, %v; want %q", got, err, tc.want)
		}
	}
}

func TestSignatures(t *testing.T) {
	f := newFake(t)
	digest := f.image(oci, "linux/arm64").Digest
	tag := "sha256-" + digest.Hex + ".sig"
	get := func() ([]Signature, error) { return f.client(t).Signatures(t.Context(), ref, digest.String()) }
	if got, err := get(); got != nil || err != nil {
		t.Errorf("unsigned: got %v, %v", got, err)
	}
	payload := f.put("blobs", "application/vnd.dev.cosign.simplesigning.v1+json", []byte("payload"))
	payload.Annotations = map[string]string{"dev.cosignproject.cosign/signature": "c2ln", "dev.sigstore.cosign/certificate": "PEM\n"}
	m := v1.Manifest{SchemaVersion: 2, Config: f.put("blobs", oci.config, []byte("{}")), Layers: []v1.Descriptor{payload}}
	f.tag(tag, f.put("manifests", oci.manifest, encode(m)))
	if got, err := get(); !reflect.DeepEqual(got, []Signature{{[]byte("payload"), "c2ln", "PEM\n"}}) {
		t.Errorf("signed: got %v, %v", got, err)
	}
	// These failures must not look like an unsigned image.
	for path, status := range map[string]int{"manifests/" + tag: 403, "blobs/" + payload.Digest.String(): 404, "/token": 404} {
		f.once[path] = reply(status, "")
		_, err := get()
		wantError(t, err, fmt.Sprint("answered ", status))
	}
}

func TestAnUnreadableSignatureDoesNotHideTheOthers(t *testing.T) {
	f := newFake(t)
	digest := f.image(oci, "linux/arm64").Digest
	m := v1.Manifest{SchemaVersion: 2, Config: f.put("blobs", oci.config, []byte("{}"))}
	for _, text := range []string{"gone", "there"} {
		d := f.put("blobs", "application/vnd.dev.cosign.simplesigning.v1+json", []byte(text))
		d.Annotations = map[string]string{"dev.cosignproject.cosign/signature": "c2ln"}
		m.Layers = append(m.Layers, d)
	}
	f.tag("sha256-"+digest.Hex+".sig", f.put("manifests", oci.manifest, encode(m)))
	f.once["blobs/"+m.Layers[0].Digest.String()] = reply(404, "")
	if got, err := f.client(t).Signatures(t.Context(), ref, digest.String()); len(got) != 1 || string(got[0].Payload) != "there" {
		t.Errorf("got %v, %v", got, err)
	}
}
