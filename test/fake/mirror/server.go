package mirror

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Serve serves the mirror on a loopback address until the result is closed.
func (m *Mirror) Serve(address string) (io.Closer, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("mirror: %w", err)
	}
	server := &http.Server{Handler: m, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }() // it ends with Close
	return server, nil
}

var registryPath = regexp.MustCompile(`^/v2/(.+)/(manifests|blobs|tags|referrers)/([^/]+)$`)

// ServeHTTP serves files below /files, and a registry. Like GitHub and registry.k8s.io, it
// redirects to short-lived URLs.
func (m *Mirror) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	at := path.Clean(r.URL.Path)
	redirect := func(to string, status int) {
		http.Redirect(w, r, fmt.Sprintf("/cdn%s?expires=%d", to, time.Now().Add(time.Minute).Unix()), status)
	}
	switch call := registryPath.FindStringSubmatch(at); {
	case strings.HasPrefix(at, "/files/github.com/"):
		redirect(at, http.StatusFound)
	case strings.HasPrefix(at, "/files/"):
		http.ServeFile(w, r, filepath.Join(m.dir, at))
	case strings.HasPrefix(at, "/cdn/files/"), strings.HasPrefix(at, "/cdn/blobs/"):
		if expires, _ := strconv.ParseInt(r.FormValue("expires"), 10, 64); expires < time.Now().Unix() {
			http.Error(w, "expired", http.StatusForbidden)
			return
		}
		http.ServeFile(w, r, filepath.Join(m.dir, strings.TrimPrefix(at, "/cdn")))
	case at == "/v2":
	case call == nil:
		http.NotFound(w, r)
	case call[2] == "blobs":
		redirect("/blobs/"+strings.TrimPrefix(call[3], "sha256:"), http.StatusTemporaryRedirect)
	case call[2] == "referrers":
		m.serveManifest(w, r, call[1], strings.Replace(call[3], ":", "-", 1))
	case call[2] == "tags":
		m.serveTags(w, r, call[1])
	default:
		m.serveManifest(w, r, call[1], call[3])
	}
}

// serveManifest answers 404 unless the client accepts the manifest's type, as ghcr.io does.
func (m *Mirror) serveManifest(w http.ResponseWriter, r *http.Request, repository, reference string) {
	digest, byDigest := strings.CutPrefix(reference, "sha256:")
	if !byDigest {
		tagged, _ := os.ReadFile(filepath.Join(m.dir, "tags", repository, reference))
		digest = string(tagged)
	}
	var manifest struct{ MediaType string }
	content, err := os.ReadFile(filepath.Join(m.dir, "blobs", digest))
	if err != nil || json.Unmarshal(content, &manifest) != nil || !strings.Contains(strings.Join(r.Header["Accept"], ","), manifest.MediaType) {
		http.Error(w, `{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}`, http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", manifest.MediaType)
	w.Header().Set("Docker-Content-Digest", "sha256:"+digest)
	_, _ = w.Write(content) // the client went away
}

// serveTags gives one tag per page, and then an empty page.
func (m *Mirror) serveTags(w http.ResponseWriter, r *http.Request, repository string) {
	tags, _ := os.ReadDir(filepath.Join(m.dir, "tags", repository))
	page := ""
	for _, tag := range tags {
		if tag.Name() > r.FormValue("last") {
			page = strconv.Quote(tag.Name())
			w.Header().Set("Link", fmt.Sprintf(`<%s?last=%s>; rel="next"`, r.URL.Path, tag.Name()))
			break
		}
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"name":%q,"tags":[%s]}`, repository, page)
}
