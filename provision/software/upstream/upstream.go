// Package upstream turns the files and images that Kubernetes and its neighbours publish into
// a bundle. It verifies each one and keeps the result in a cache on the operator's machine.
// With a full cache it contacts no server.
package upstream

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/serverurl"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/registry"
	"github.com/ha-install/ha-install/provision/software/signature"
)

// The environment variables. An inventory's settings and flags go before them.
const (
	EnvCache        = "HA_INSTALL_CACHE"
	EnvMirrorFiles  = "HA_INSTALL_MIRROR_FILES"
	EnvMirrorImages = "HA_INSTALL_MIRROR_IMAGES"
	EnvTrust        = "HA_INSTALL_TRUST"
	EnvMirrorFor    = "HA_INSTALL_MIRROR_FOR" // SOURCE=MIRROR, separated by spaces
	EnvExtraTrust   = "HA_INSTALL_EXTRA_TRUST"
)

// Options says where to fetch from and whom to trust.
type Options struct {
	inventory.Software               // Trust and ExtraTrust are paths that os.ReadFile can open
	Log                io.Writer     // for progress; may be nil
	Patience           time.Duration // see download.Options
}

// Fetcher fetches and verifies software.
type Fetcher struct {
	settings inventory.Software
	trust    *signature.Trust
	extra    *signature.Trust // nil without ExtraTrust
	pins     map[string]pin
	options  Options
	warn     func(string) // of a difference that does not stop a run
	files    *download.Client
	images   *registry.Client
	cache    cache
	progress *progress
}

// New checks the options. It contacts no server.
func New(o Options) (*Fetcher, error) {
	s := o.Software
	s.Trust = cmp.Or(s.Trust, os.Getenv(EnvTrust))
	var err error
	if s.Mirror.Files, err = serverurl.FileMirror(cmp.Or(s.Mirror.Files, os.Getenv(EnvMirrorFiles))); err != nil {
		return nil, fmt.Errorf("%w; correct %s", err, filesSetting)
	}
	if s.Mirror.Images, err = serverurl.ImageMirror(cmp.Or(s.Mirror.Images, os.Getenv(EnvMirrorImages))); err != nil {
		return nil, fmt.Errorf("%w; correct %s", err, imagesSetting)
	}
	if s.MirrorFor, err = mirrorsFor(s.MirrorFor); err != nil {
		return nil, fmt.Errorf("%w; correct %s", err, mirrorForSetting)
	}
	s.ExtraTrust = cmp.Or(s.ExtraTrust, os.Getenv(EnvExtraTrust))
	f := &Fetcher{settings: s, trust: signature.Upstream(), pins: pins, options: o, progress: newProgress(o.Log)}
	f.warn = func(text string) { f.progress.say("warning: " + text) }
	var trusted, extra []byte
	if s.ExtraTrust != "" {
		if f.extra, extra, err = ReadTrust(s.ExtraTrust); err != nil {
			return nil, err
		}
	}
	if s.Trust != "" {
		if f.trust, trusted, err = ReadTrust(s.Trust); err != nil {
			return nil, err
		}
	}
	dir, err := CacheDir()
	if err != nil {
		return nil, err
	}
	scope := fmt.Appendln(trusted, cacheFormat, f.mirrorOfFiles(), s.Mirror.Images, slices.Sorted(slices.Values(s.SkipSignatures)))
	for _, source := range slices.Sorted(maps.Keys(s.MirrorFor)) { // unused settings leave older caches valid
		scope = fmt.Appendln(scope, source, f.mirrorOf(source))
	}
	f.useCache(cache{dir: dir, scope: fmt.Sprintf("%.8x", sha256.Sum256(append(scope, extra...)))})
	return f, nil
}

func (f *Fetcher) useCache(c cache) {
	f.cache = c
	f.files = download.New(download.Options{
		Cache: filepath.Join(c.dir, "downloads"), UserAgent: "ha-install", Progress: f.progress.show, Patience: f.options.Patience,
	})
	f.images = registry.New(f.files, f.settings.Mirror.Images).With(registry.Options{MirrorFor: f.settings.MirrorFor, Warn: f.progress.say})
}

// ReadTrust reads a file of CA certificates and PGP keys. It also returns the file's content.
func ReadTrust(file string) (*signature.Trust, []byte, error) {
	data, err := usertext.KeyLimit.ReadFile(file)
	if err != nil {
		return nil, nil, fmt.Errorf("reading the trusted signers: %w", err)
	}
	text, err := usertext.Lines(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	trust, err := signature.Parse(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	return trust, data, nil
}

// Request says what a bundle must hold.
type Request struct {
	Kubernetes    string // "v1.37.3"
	Architectures []string
	Distributions []*distribution.Distribution // whose packages are wanted
	Packages      []string                     // beside those that every cluster needs
	Flannel       bool
	NetworkPolicy bool
	Cilium        string // its version, such as "1.20.5"; "" for none
	// WithoutEtcdStep omits the image that only an upgrade to the next etcd minor passes through.
	WithoutEtcdStep bool
	// Addons are only for Fetch.
	Addons Addons
}

// Fetch fetches what the cache lacks, and returns a bundle that reads from the cache.
func (f *Fetcher) Fetch(ctx context.Context, r Request) (*bundle.Bundle, error) {
	began, before := time.Now(), f.files.Fetched()
	defer f.progress.clear()
	items := map[string][]bundle.Item{}
	var problems signatureProblems
	for _, arch := range r.Architectures {
		parts, err := f.catalog(ctx, r, arch)
		if err == nil || problems.add(err) {
			items[arch], err = f.fetchAll(ctx, arch, f.withAddons(parts, r.Addons), &problems)
		}
		if err != nil {
			return nil, errors.Join(err, problems.report(f.settings.SkipSignatures))
		}
	}
	if err := problems.report(f.settings.SkipSignatures); err != nil {
		return nil, err
	}
	f.progress.summarize(r.Kubernetes, f.files.Fetched()-before, time.Since(began), f.cache.dir)
	return bundle.Assemble(r.Kubernetes, items, f.cache.file)
}

// fetchAll goes on after a problem with a signature, so that one run reports them all.
func (f *Fetcher) fetchAll(ctx context.Context, arch string, parts []part, problems *signatureProblems) ([]bundle.Item, error) {
	items := make([][]bundle.Item, len(parts))
	all, ctx := errgroup.WithContext(ctx)
	for i, p := range parts {
		all.Go(func() (err error) {
			if items[i], err = f.fetchPart(ctx, arch, p); problems.add(err) {
				return nil
			}
			return err
		})
	}
	err := all.Wait()
	return slices.Concat(items...), err
}

// part is one download, and the items that come out of it.
type part struct {
	name    string                                                   // with its version; the key in the cache
	sources func(ctx context.Context, arch string) ([]string, error) // what fetch asks for
	changes bool                                                     // upstream updates it under the same name
	fetch   func(ctx context.Context, arch string) ([]bundle.Item, error)
}

// refreshAfter is how long a part that changes is used without asking for a newer one.
const refreshAfter = 24 * time.Hour

func (f *Fetcher) fetchPart(ctx context.Context, arch string, p part) ([]bundle.Item, error) {
	key := p.name + " " + arch
	kept, age := recall[bundle.Item](f.cache, key)
	usable := kept != nil && f.cache.holds(kept)
	if usable && (!p.changes || age < refreshAfter) {
		return kept, nil
	}
	items, err := p.fetch(ctx, arch)
	switch {
	case err == nil:
		return items, remember(f.cache, key, items)
	case usable && ctx.Err() == nil: // a repair must not depend on a server
		f.progress.say(fmt.Sprintf("warning: using the cached %s: %v", p.name, err))
		return kept, nil
	}
	return nil, fmt.Errorf("could not fetch %s: %w", p.name, err)
}
