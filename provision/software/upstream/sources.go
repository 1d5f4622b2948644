package upstream

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/download"
)

// Source is a file or an image that a mirror must hold.
type Source struct {
	Kind     string `json:"kind"`             // "file" or "image"
	Upstream string `json:"upstream"`         // a URL, or a reference that may end in @DIGEST
	Mirror   string `json:"mirror,omitempty"` // where the configured mirror must have it
}

// Sources lists all that Fetch asks for. It downloads only kubeadm, manifests and package indexes.
func (f *Fetcher) Sources(ctx context.Context, r Request) ([]Source, error) {
	defer f.progress.clear()
	all := []string{constantsURL(r.Kubernetes)}
	for _, arch := range r.Architectures {
		parts, err := f.catalog(ctx, r, arch)
		found, failed := make([][]string, len(parts)), make([]error, len(parts))
		parallel.Range(parts, func(i int, p part) { found[i], failed[i] = p.sources(ctx, arch) })
		var problems signatureProblems
		failed = slices.DeleteFunc(append(failed, err), problems.add)
		if err := errors.Join(append(failed, problems.report(f.settings.SkipSignatures))...); err != nil {
			return nil, err
		}
		all = append(all, slices.Concat(found...)...)
	}
	var list []Source
	for _, address := range sortedSet(all) {
		s := Source{Kind: "image", Upstream: address}
		if strings.Contains(address, "://") {
			s.Kind = "file"
		}
		if mirror, rest, _ := f.route(address); mirror != "" {
			if tagged, _, _ := strings.Cut(rest, "@sha256:"); strings.Contains(path.Base(tagged), ":") { // a referrer has no tag
				rest = tagged
			}
			s.Mirror = f.mirrorOf(address) + rest
		}
		list = append(list, s)
	}
	return list, nil
}

// imageSources lists an image with its digest, and its signatures if it needs one.
func (f *Fetcher) imageSources(ref string) func(context.Context, string) ([]string, error) {
	return func(ctx context.Context, _ string) ([]string, error) {
		pinned := f.pins[ref]
		digest, err := f.images.Digest(ctx, ref)
		switch {
		case pinned != nil && (f.mirrorOf(ref) == "" || download.IsNotFound(err)):
			return []string{ref + "@" + pinned[0]}, nil
		case err != nil:
			return nil, fmt.Errorf("%s: %w", ref, adviseOnServer(err, f.settingOf(ref)))
		case slices.Contains(pinned, digest), !strings.HasPrefix(ref, kubernetesRegistry):
			return []string{ref + "@" + digest}, nil
		}
		return append(f.signatureSources(ctx, ref, digest), ref+"@"+digest), nil
	}
}

// signatureSources lists the referrers that hold signatures. It also lists cosign's tag, unless only
// the referrers exist.
func (f *Fetcher) signatureSources(ctx context.Context, ref, digest string) (list []string) {
	repository, _, _ := strings.Cut(ref, ":")
	attached, err := f.images.Referrers(ctx, ref, digest)
	if err != nil {
		f.warn(fmt.Sprintf("the list may lack signatures of %s, because its referrers cannot be read: %v", ref, err))
	}
	for _, referrer := range attached.Referrers {
		list = append(list, repository+"@"+referrer)
	}
	if len(list) > 0 {
		if tagged, err := f.images.Signatures(ctx, ref, digest); err == nil && len(tagged) == 0 {
			return list
		}
	}
	return append(list, repository+":"+strings.Replace(digest, ":", "-", 1)+".sig")
}

func (f *Fetcher) packageSources(d *distribution.Distribution) func(context.Context, string) ([]string, error) {
	return func(ctx context.Context, arch string) ([]string, error) {
		read := &recorder{Fetcher: archiveFetcher{f}}
		index, err := f.openIndex(ctx, d, arch, read)
		if err != nil {
			return nil, fmt.Errorf("packages for %s: %w", d.Name, err)
		}
		wanted, _, err := packagesByRole(d.Family, index)
		for _, p := range wanted {
			read.urls = append(read.urls, p.URL)
		}
		return read.urls, err
	}
}

// recorder notes the URLs that were read.
type recorder struct {
	distribution.Fetcher
	urls []string
}

func (r *recorder) Bytes(ctx context.Context, url string) ([]byte, error) {
	data, err := r.Fetcher.Bytes(ctx, url)
	return data, r.note(url, err)
}

func (r *recorder) File(ctx context.Context, url, sum string, size int64) (string, error) {
	file, err := r.Fetcher.File(ctx, url, sum, size)
	return file, r.note(url, err)
}

func (r *recorder) note(url string, err error) error {
	if err == nil {
		r.urls = append(r.urls, url)
	}
	return err
}
