package registry

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/zstd"

	"github.com/ha-install/ha-install/provision/software/download"
)

const (
	repo = "upstream.test/team/app"
	ref  = repo + ":v1"
	root = "/v2/mirror/team/app/"
)

type format struct{ index, manifest, config, layer types.MediaType }

var (
	docker = format{types.DockerManifestList, types.DockerManifestSchema2, types.DockerConfigJSON, types.DockerLayer}
	oci    = format{types.OCIImageIndex, types.OCIManifestSchema1, types.OCIConfigJSON, types.OCILayerZStd}
)

// fake is a mirror with one repository. It wants a token, and redirects blobs to a second server.
type fake struct {
	*httptest.Server
	cdn *httptest.Server

	mu       sync.Mutex
	basic    bool   // a login instead of a token
	password string // empty: anonymous
	token    string
	content  map[string]blob             // by path below root
	once     map[string]http.HandlerFunc // replaces one answer
}

func newFake(t *testing.T) *fake {
	f := &fake{token: "secret-token", content: map[string]blob{}, once: map[string]http.HandlerFunc{}}
	f.Server = httptest.NewServer(f)
	f.cdn = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("the CDN got a login")
		}
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content[r.URL.Path[1:]].data))
	}))
	t.Cleanup(f.Close)
	t.Cleanup(f.cdn.Close)
	dockerConfig(t, "{}")
	return f
}

func dockerConfig(t *testing.T, text string) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	check(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(text), 0o600))
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := strings.TrimPrefix(r.URL.Path, root)
	b, found := f.content[key]
	_, password, _ := r.BasicAuth()
	switch {
	case f.once[key] != nil:
		f.once[key](w, r)
		delete(f.once, key)
	case (f.basic || key == "/token") && password != f.password:
		reply(401, "", "WWW-Authenticate", `Basic realm="test"`)(w, r)
	case key == "/token" && r.FormValue("scope") == "repository:mirror/team/app:pull":
		fmt.Fprintf(w, `{"token":%q}`, f.token)
	case !f.basic && r.Header.Get("Authorization") != "Bearer "+f.token:
		reply(401, "", "WWW-Authenticate", `Bearer realm="`+f.URL+`/token",service="test"`)(w, r)
	case key == "/v2/":
	case found && strings.HasPrefix(key, "blobs/"):
		reply(307, "", "Location", f.cdn.URL+"/"+key+"?sig=secret")(w, r)
	case found && strings.Contains(r.Header.Get("Accept"), string(b.descriptor.MediaType)):
		reply(200, string(b.data), "Content-Type", string(b.descriptor.MediaType), "Docker-Content-Digest", digestOf(b.data).String())(w, r)
	default:
		http.NotFound(w, r)
	}
}

func reply(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func (f *fake) host() string { return f.Listener.Addr().String() }

func (f *fake) client(t *testing.T) *Client {
	return New(download.New(download.Options{Cache: t.TempDir(), Patience: 10 * time.Second}), f.host()+"/mirror")
}

func (f *fake) pull(t *testing.T) *Image {
	t.Helper()
	image, err := f.client(t).Pull(t.Context(), ref, "arm64")
	check(t, err)
	return image
}

func (f *fake) put(kind string, mediaType types.MediaType, data []byte) v1.Descriptor {
	b := memoryBlob(mediaType, data)
	f.content[kind+"/"+b.descriptor.Digest.String()] = b
	return b.descriptor
}

func (f *fake) tag(tag string, d v1.Descriptor) {
	f.content["manifests/"+tag] = f.content["manifests/"+d.Digest.String()]
}

// image stores an image and tags it v1.
func (f *fake) image(as format, platform string, layers ...[]byte) v1.Descriptor {
	p, _ := v1.ParsePlatform(platform)
	config := v1.ConfigFile{OS: p.OS, Architecture: p.Architecture, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Cmd: []string{"old"}, Env: []string{"A=b"}}}
	m := v1.Manifest{SchemaVersion: 2, MediaType: as.manifest}
	for _, data := range layers {
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digestOf(data))
		config.History = append(config.History, v1.History{})
		var packed bytes.Buffer
		var w io.WriteCloser = gzip.NewWriter(&packed)
		if as.layer == types.OCILayerZStd {
			w, _ = zstd.NewWriter(&packed)
		}
		_, _ = w.Write(data)
		w.Close()
		m.Layers = append(m.Layers, f.put("blobs", as.layer, packed.Bytes()))
	}
	m.Config = f.put("blobs", as.config, encode(config))
	d := f.put("manifests", as.manifest, encode(m))
	d.Platform = p
	f.tag("v1", d)
	return d
}

// index stores an index and tags it v1.
func (f *fake) index(as format, images ...v1.Descriptor) v1.Descriptor {
	d := f.put("manifests", as.index, encode(v1.IndexManifest{SchemaVersion: 2, MediaType: as.index, Manifests: images}))
	f.tag("v1", d)
	return d
}

func encode[T v1.ConfigFile | v1.Manifest | v1.IndexManifest](v T) []byte {
	data, _ := json.MarshalIndent(v, "", " ")
	return data
}

// layer packs entries: "NAME is TEXT", "NAME symlink TARGET" or "NAME link TARGET".
func layer(entries ...string) []byte {
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	for _, entry := range entries {
		word := strings.Fields(entry)
		kind := map[string]byte{"symlink": tar.TypeSymlink, "link": tar.TypeLink}[word[1]]
		h := &tar.Header{Name: word[0], Typeflag: cmp.Or(kind, tar.TypeReg), Mode: 0o755, Linkname: word[2]}
		if kind == 0 {
			h.Linkname, h.Size = "", int64(len(word[2]))
		}
		_ = w.WriteHeader(h)
		_, _ = io.WriteString(w, word[2][:h.Size])
	}
	w.Close()
	return buf.Bytes()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	t.Log(err)
	if !errors.As(err, new(*download.Error)) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
		t.Errorf("want a *download.Error with %q and no secret", want)
	}
}
