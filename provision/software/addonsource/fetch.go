package addonsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/registry"
)

// fetcher downloads addons, and each repository's index only once.
type fetcher struct {
	Loader
	indexes sync.Map // by repository
}

// place is where an addon is on this machine.
type place struct {
	path string // of a file or directory
	// content stands in for path. It is from a bundle, or a download that cannot be cached. A killed run
	// would leave a temporary file behind.
	content []byte
}

// locate downloads an addon, unless it is on this machine already.
func (f *fetcher) locate(ctx context.Context, a inventory.Addon) (at place, err error) {
	if !a.IsURL() {
		return place{path: f.Path(a.Source())}, nil
	}
	address, sum := a.Source(), bareSum(a.SHA256)
	if file, found := f.Downloads.Cached(sum); found {
		return place{path: file}, nil
	}
	transport, err := f.transportFor(a)
	if err != nil {
		return at, err
	}
	if a.Repository != "" {
		if content := f.asLastListed(ctx, a, transport); content != nil {
			return place{content: content}, nil
		}
		listed, err := f.find(ctx, a, transport)
		if err != nil {
			return at, err
		}
		f.remember(a, listed)
		address, sum = listed.URLs[0], cmp.Or(sum, bareSum(listed.Digest))
	}
	if ref, isOCI := strings.CutPrefix(address, "oci://"); isOCI {
		if !strings.ContainsAny(path.Base(ref), ":@") { // an index names the tag
			ref += ":" + strings.ReplaceAll(a.Version, "+", "_") // a tag cannot have a plus
		}
		at.path, err = registry.New(f.Downloads, "").Chart(ctx, ref, sum)
		return at, err
	}
	limited := withinLimit{transport}
	if sum != "" {
		at.path, err = f.Downloads.File(ctx, download.File{URL: address, SHA256: sum, Transport: limited})
		if a.SHA256 == "" && download.IsOutOfStep(err) && !download.IsNotFound(err) {
			err = fmt.Errorf("the chart does not match the digest in the index of %s, which may be out of date: %w\n"+
				"run: ask the repository's owner to rebuild the index; if you trust this archive, set the addon's sha256 to its sum", withoutSecrets(a.Repository), err)
		}
		return at, err
	}
	reply, err := f.Downloads.Get(ctx, download.Request{URL: address, Transport: limited})
	return place{content: reply.Body}, err
}

func bareSum(sum string) string { return strings.ToLower(strings.TrimPrefix(sum, "sha256:")) }

func bareVersion(version string) string { return strings.TrimPrefix(version, "v") }

// index is what we need of a repository's index.yaml. Helm's package for it would bring its plugin runtime along.
type index struct {
	Entries map[string][]indexEntry `json:"entries"` // by chart, the newest first
}

// indexLimit is several times the largest public index.
const indexLimit = 128 << 20

type indexEntry struct {
	Version string   `json:"version"`
	Digest  string   `json:"digest"`
	URLs    []string `json:"urls"`
}

// find returns the chart's entry in its repository's index, with an absolute first URL.
func (f *fetcher) find(ctx context.Context, a inventory.Addon, transport http.RoundTripper) (entry indexEntry, err error) {
	base, err := url.Parse(a.Repository)
	if err != nil {
		return entry, errors.New("the repository is not a URL")
	}
	at := base.JoinPath("index.yaml")
	once, _ := f.indexes.LoadOrStore(at.String(), sync.OnceValues(func() (all index, err error) {
		reply, err := f.Downloads.Get(ctx, download.Request{URL: at.String(), Transport: transport, Limit: indexLimit})
		if err == nil && (yaml.Unmarshal(reply.Body, &all) != nil || all.Entries == nil) {
			err = fmt.Errorf("%s is not the index of a chart repository", withoutSecrets(at.String()))
		}
		return all, err
	}))
	all, err := once.(func() (index, error))()
	if err != nil {
		return entry, err
	}
	versions := all.Entries[a.Chart]
	i := slices.IndexFunc(versions, func(e indexEntry) bool {
		return len(e.URLs) > 0 && bareVersion(e.Version) == bareVersion(a.Version)
	})
	switch {
	case len(versions) == 0:
		return entry, fmt.Errorf("the repository %s has no chart %s", withoutSecrets(a.Repository), a.Chart)
	case i < 0:
		return entry, fmt.Errorf("the repository %s has no version %s of %s; it lists %s first", withoutSecrets(a.Repository), a.Version, a.Chart, versions[0].Version)
	}
	archive, err := at.Parse(versions[i].URLs[0])
	if err != nil {
		return entry, fmt.Errorf("the repository %s has an invalid URL for %s", withoutSecrets(a.Repository), a.Chart)
	}
	if archive.Scheme == at.Scheme && archive.Host == at.Host && archive.RawQuery == "" { // it may hold a token
		archive.RawQuery = at.RawQuery
	}
	return indexEntry{versions[i].Version, versions[i].Digest, []string{archive.String()}}, nil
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
