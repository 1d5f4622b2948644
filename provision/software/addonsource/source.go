// Package addonsource reads the manifests and charts of spec.addons, and turns them into objects.
package addonsource

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/helm"
)

// Source is an addon with its files on this machine.
type Source struct {
	inventory.Addon
	// Digest changes with anything that can change the addon's objects.
	Digest string
	// Encrypted means that SOPS has encrypted its values or one of its manifests.
	Encrypted bool

	place
	kubernetes string
	values     [][]byte                     // of a chart: those of the file, and those of the inventory
	objects    []*unstructured.Unstructured // of a manifest
	valuesFile valuesFile
	doubts     []inventory.Issue // about the files of a manifest
}

// Location returns the manifest or the chart as plans and errors show it. A URL loses its login, query
// and fragment, any of which may hold a token.
func (s *Source) Location() string {
	switch {
	case s.Repository != "":
		return s.Chart + " " + s.Version + " of " + withoutSecrets(s.Repository)
	case s.Version != "":
		return withoutSecrets(s.Chart) + ":" + s.Version
	}
	return withoutSecrets(s.Source())
}

// Home returns the namespace of a chart's release, and of the objects that name none.
func (s *Source) Home() string { return cmp.Or(s.Namespace, metav1.NamespaceDefault) }

func (s *Source) chart() helm.Chart {
	return helm.Chart{Path: s.path, Archive: s.content, Name: s.Name, Namespace: s.Home(), Values: s.values, SkipDefinitions: s.SkipDefinitions, SkipSchema: s.SkipSchema}
}

func withoutSecrets(address string) string {
	scheme, rest, isURL := strings.Cut(address, "://")
	if !isURL {
		return address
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
	Bundle     *bundle.Bundle // optional; what it has is not downloaded
	Entries    string         // optional: a directory that keeps what repositories' indexes say of the charts
}

// Load downloads an addon if need be, and reads it.
func (l Loader) Load(ctx context.Context, a inventory.Addon) (*Source, error) {
	return (&fetcher{Loader: l}).load(ctx, a)
}

// LoadAll loads addons side by side, and reports all that fail.
func (l Loader) LoadAll(ctx context.Context, addons []inventory.Addon) ([]*Source, error) {
	f, all, failed := &fetcher{Loader: l}, make([]*Source, len(addons)), make([]error, len(addons))
	var loads errgroup.Group
	loads.SetLimit(8)
	for i, a := range addons {
		loads.Go(func() (err error) {
			if all[i], err = f.load(ctx, a); err != nil {
				failed[i] = fmt.Errorf("addon %s: %w", a.Name, err)
			}
			return nil
		})
	}
	_ = loads.Wait() // failed has the errors
	return all, phase.Join(failed...)
}

func (f *fetcher) load(ctx context.Context, a inventory.Addon) (*Source, error) {
	if f.Bundle != nil && a.IsURL() {
		content, err := f.Bundle.AddonFile(ctx, nameInBundle(a), bareSum(a.SHA256))
		if err != nil {
			return nil, err
		}
		if content != nil {
			return usertext.Cancelable(ctx, func() (*Source, error) { return f.read(a, place{content: content}) })
		}
	}
	at, err := f.locate(ctx, a)
	if err != nil && f.Bundle != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w\nthe bundle does not have this addon with this address and sum; to carry it in, run ha-install bundle create --inventory INVENTORY", err)
	}
	if err != nil {
		return nil, err
	}
	return usertext.Cancelable(ctx, func() (*Source, error) { return f.read(a, at) })
}

// Read reads an addon from a file or directory, and checks what needs no cluster.
func (l Loader) Read(a inventory.Addon, path string) (*Source, error) {
	return l.read(a, place{path: path})
}

// ReadArchive is Read for a chart in memory.
func (l Loader) ReadArchive(a inventory.Addon, archive []byte) (*Source, error) {
	return l.read(a, place{content: archive})
}

func (l Loader) read(a inventory.Addon, at place) (s *Source, err error) {
	if at.content == nil {
		if at.path, err = filepath.Abs(at.path); err == nil {
			at.path, err = filepath.EvalSymlinks(at.path)
		}
		if err != nil {
			return nil, err
		}
	}
	s = &Source{Addon: a, place: at, kubernetes: l.Kubernetes}
	if s.valuesFile, err = l.readValues(a); err != nil {
		return nil, err
	}
	settings, err := s.readSettings()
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
	if err == nil && a.Chart != "" {
		err = s.checkChart()
	}
	s.Digest = fmt.Sprintf("%x", sum.Sum(nil))
	return s, err
}

// readSettings gathers the values, and returns what the digest has of the inventory. An addon without the
// later fields keeps the digest of earlier releases.
func (s *Source) readSettings() ([]byte, error) {
	texts, err := valuesFromEnvironment(s.Addon)
	if err != nil {
		return nil, err
	}
	if path, fault := inlineCiphertext(s.Values); fault != nil {
		return nil, fmt.Errorf("%s: %s; %s", path, fault.Message, hintInline)
	}
	inline, err := json.Marshal(s.Values)
	if err != nil {
		return nil, err
	}
	redact.AddFields(s.Values)
	s.values, s.Encrypted = [][]byte{s.valuesFile.text, inline}, s.valuesFile.encrypted
	secret, err := helm.Set(s.values, texts)
	if err != nil {
		return nil, fmt.Errorf("valuesFromEnv: %w", err)
	}
	last, err := json.Marshal(secret)
	if err != nil {
		return nil, err
	}
	s.values = append(s.values, last)
	settings := []any{s.Namespace, s.Privileged, s.Values, s.valuesFile.summed}
	if secret != nil || s.SkipDefinitions {
		settings = append(settings, secret, s.SkipDefinitions)
	}
	return json.Marshal(settings)
}

// checkChart notices a new version with the old sum, for which the cache would give the old chart.
func (s *Source) checkChart() error {
	version, err := s.chart().Check()
	if err != nil {
		return fmt.Errorf("chart %s: %w", s.Location(), err)
	}
	has, _, _ := strings.Cut(bareVersion(version), "+")
	if want, _, _ := strings.Cut(bareVersion(s.Version), "+"); s.SHA256 != "" && want != "" && has != want {
		return fmt.Errorf("chart %s: its sha256 is that of version %s; change the sum together with the version", s.Location(), version)
	}
	return nil
}

// eachFile reads the source's files, once it knows that they are within the limit together.
func (s *Source) eachFile(use func(name string, data []byte) error) error {
	if s.content != nil {
		if err := usertext.ManifestLimit.Check(s.Location(), int64(len(s.content))); err != nil {
			return err
		}
		if err := usertext.RefuseSOPS(s.Location(), s.content); err != nil && s.Chart == "" {
			return fmt.Errorf("%s is %w, and only a file on this machine is decrypted; download it, and name that", s.Location(), usertext.ErrSOPS)
		}
		return use(s.Location(), s.content)
	}
	if dir := s.kustomizationDir(); dir != "" {
		built, err := s.kustomize(dir)
		if err != nil {
			return err
		}
		return use(s.Location()+" (built)", built)
	}
	files, size, err := s.files()
	if err == nil {
		err = usertext.ManifestLimit.Check(s.Location(), size)
	}
	if err != nil {
		return err
	}
	for _, name := range files {
		data, err := usertext.ManifestLimit.ReadFile(name)
		if encrypted := false; err == nil && s.Chart == "" {
			data, encrypted, err = decrypted(name, data)
			s.Encrypted = s.Encrypted || encrypted
		}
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
		case d.IsDir(), inside && s.Chart == "" && d.Name() == sopsRules:
			return nil
		case inside && s.Chart == "" && !isManifestName(name):
			s.noteEncryptedCopy(name)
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

func isManifestName(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
}

func (s *Source) decode(name string, data []byte) error {
	if s.Chart != "" {
		return nil
	}
	if isKustomization(name) {
		return fmt.Errorf("%s is a kustomization; to build it, name its directory as the manifest, on this machine", name)
	}
	objects, doubts, err := decodeManifest(data)
	if err == nil && len(s.objects)+len(objects) > usertext.MaxObjects {
		name, err = s.Location(), usertext.ErrTooManyObjects
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	registerSecrets(objects)
	s.objects, s.doubts = append(s.objects, objects...), append(s.doubts, warningsIn(name, doubts)...)
	return nil
}
