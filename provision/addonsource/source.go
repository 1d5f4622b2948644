// Package addonsource reads the manifests and charts of spec.addons, and turns them into objects.
package addonsource

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/download"
	"github.com/ha-install/ha-install/provision/kube"
)

// Source is an addon with its files on this machine.
type Source struct {
	inventory.Addon
	// Digest changes with anything that can change the addon's objects.
	Digest string

	kubernetes string
	path       string // of the file or directory
	valuesPath string
	objects    []*unstructured.Unstructured // of a manifest
}

// Location returns the manifest or the chart as plans and errors show it. A URL loses its login, query
// and fragment, any of which may hold a token.
func (s *Source) Location() string {
	scheme, rest, isURL := strings.Cut(s.Source(), "://")
	if !isURL {
		return s.Source()
	}
	if i := strings.IndexAny(rest, "?#"); i >= 0 {
		rest = rest[:i]
	}
	server, _, _ := strings.Cut(rest, "/")
	return scheme + "://" + rest[strings.LastIndex(server, "@")+1:]
}

// Loader reads sources.
type Loader struct {
	Kubernetes string              // the cluster's version
	Path       func(string) string // resolves the inventory's paths
	Downloads  *download.Client
	Scratch    string // a directory for downloads without a sum
}

// Load downloads an addon if need be, and reads it.
func (l Loader) Load(ctx context.Context, a inventory.Addon) (*Source, error) {
	path, err := l.locate(ctx, a)
	if err != nil {
		return nil, err
	}
	return l.Read(a, path)
}

// Read reads an addon from a file or directory, and checks what needs no cluster.
func (l Loader) Read(a inventory.Addon, path string) (s *Source, err error) {
	s = &Source{Addon: a, kubernetes: l.Kubernetes}
	if path, err = filepath.Abs(path); err == nil { // helm takes a relative one for a repository's name
		s.path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return nil, err
	}
	var values []byte
	if a.ValuesFile != "" {
		s.valuesPath = l.Path(a.ValuesFile)
		if values, err = usertext.ValuesLimit.ReadFile(s.valuesPath); err != nil {
			return nil, err
		}
	}
	if _, err := exec.LookPath("helm"); a.Chart != "" && err != nil {
		return nil, errors.New("a chart needs the program helm on this machine; install it, or give the output of helm template as a manifest")
	}
	settings, err := json.Marshal([]any{a.Namespace, a.Privileged, a.Values, values})
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	sum.Write(settings)
	if a.Chart != "" { // charts choose their APIs by the version
		fmt.Fprint(sum, l.Kubernetes[:strings.LastIndex(l.Kubernetes, ".")])
	}
	err = s.eachFile(func(name string, data []byte) error {
		fmt.Fprintf(sum, "%d %s", len(data), data)
		return s.decode(name, data)
	})
	if err == nil && a.Chart == "" && len(s.objects) == 0 {
		err = fmt.Errorf("%s has no objects", s.Location())
	}
	s.Digest = fmt.Sprintf("%x", sum.Sum(nil))
	return s, err
}

func (l Loader) locate(ctx context.Context, a inventory.Addon) (string, error) {
	if !a.IsURL() {
		return l.Path(a.Source()), nil
	}
	limited := withinLimit{l.Downloads.Transport()}
	if a.SHA256 != "" {
		return l.Downloads.File(ctx, download.File{URL: a.Source(), SHA256: strings.TrimPrefix(a.SHA256, "sha256:"), Transport: limited})
	}
	reply, err := l.Downloads.Get(ctx, download.Request{URL: a.Source(), Transport: limited})
	if err != nil {
		return "", err
	}
	file := filepath.Join(l.Scratch, a.Name)
	return file, os.WriteFile(file, reply.Body, 0o600)
}

// withinLimit ends a download as soon as the server announces too much.
type withinLimit struct{ http.RoundTripper }

func (t withinLimit) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := usertext.ManifestLimit.Check("the file", resp.ContentLength); err != nil {
		_ = resp.Body.Close() // nothing was read
		return nil, err
	}
	return resp, nil
}

// eachFile reads the source's files, once it knows that they are within the limit together.
func (s *Source) eachFile(use func(name string, data []byte) error) error {
	files, size, err := s.files()
	if err == nil {
		err = usertext.ManifestLimit.Check(s.Location(), size)
	}
	if err != nil {
		return err
	}
	for _, name := range files {
		data, err := usertext.ManifestLimit.ReadFile(name)
		if err == nil {
			err = use(s.Location()+strings.TrimPrefix(name, s.path), data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// files lists the source's files in the order of their names. In a directory of manifests, these are only YAML and JSON.
func (s *Source) files() (names []string, size int64, err error) {
	err = filepath.WalkDir(s.path, func(name string, d fs.DirEntry, err error) error {
		switch inside := name != s.path; {
		case err != nil:
			return err
		case inside && d.IsDir() && strings.HasPrefix(d.Name(), "."):
			return fs.SkipDir
		case d.IsDir(), inside && s.Chart == "" && !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name))):
			return nil
		}
		info, err := os.Stat(name) // it may be a link
		if err == nil {
			names, size = append(names, name), size+info.Size()
		}
		return err
	})
	return names, size, err
}

func (s *Source) decode(name string, data []byte) error {
	if s.Chart != "" {
		return nil
	}
	if strings.HasPrefix(filepath.Base(name), "kustomization.") {
		return fmt.Errorf("%s: kustomize is not run; give the output of kubectl kustomize", name)
	}
	objects, _, err := kube.DecodeFile(data)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	s.objects = append(s.objects, objects...)
	return nil
}
