package upstream

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// CiliumChartName is the name of Cilium's chart among a bundle's addons.
const CiliumChartName = "cilium.tgz"

// CiliumChart returns the URL of a release's chart, and its sum if that is pinned.
func CiliumChart(version string) (url, sum string) {
	url = "https://helm.cilium.io/cilium-" + version + ".tgz"
	return url, pins[url].sum()
}

func (p pin) sum() string {
	if len(p) == 0 {
		return ""
	}
	return strings.TrimPrefix(p[0], "sha256:")
}

func (f *Fetcher) cilium(version string) []part {
	return []part{f.ciliumChart(version), f.image("quay.io/cilium/cilium:v"+version, nodes), f.image("quay.io/cilium/operator-generic:v"+version, nodes)}
}

func (f *Fetcher) ciliumChart(version string) part {
	url, _ := CiliumChart(version)
	sources := func(context.Context, string) ([]string, error) { return []string{url}, nil }
	return part{name: "Cilium's chart " + version, sources: sources, fetch: func(ctx context.Context, _ string) ([]bundle.Item, error) {
		content, err := f.read(ctx, url)
		if err != nil {
			return nil, err
		}
		from := bundle.Origin{URL: url, Mirror: f.mirrorOf(url), SHA256: fmt.Sprintf("%x", sha256.Sum256(content))}
		if _, err := gzip.NewReader(bytes.NewReader(content)); err != nil { // the cache would keep a proxy's page
			return nil, advise(fmt.Errorf("%s is not a chart's archive", f.shown(url)), f.settingOf(url))
		}
		if err := f.acceptChart(&from); err != nil {
			return nil, err
		}
		item, err := f.cache.store(bundle.Item{Path: "addons/" + CiliumChartName, Kind: bundle.KindAddon, Version: version, Mode: 0o644, Origin: from},
			copying(bytes.NewReader(content)))
		return []bundle.Item{item}, err
	}}
}

// acceptChart treats a pin as pull treats that of an image.
func (f *Fetcher) acceptChart(from *bundle.Origin) error {
	at := f.shown(from.URL)
	switch pinned := f.pins[from.URL].sum(); {
	case pinned == "", pinned == from.SHA256:
	case f.skips("cilium"):
		from.SignatureSkipped = !f.takesOwnBuilds(from.URL)
	case f.takesOwnBuilds(from.URL):
		f.warn(fmt.Sprintf("%s is not verified: the mirror has the sum %s, not the pinned %s", at, from.SHA256, pinned))
	default:
		return &signatureError{name: "cilium", url: at, cause: fmt.Errorf("its sum is %s, not the pinned %s", from.SHA256, pinned)}
	}
	return nil
}

// ForNetwork returns the request with the software of a pod network, and of no other.
func (r Request) ForNetwork(cni inventory.CNI) Request {
	r.Flannel, r.Cilium = cni.Plugin == inventory.CNIFlannel, ""
	r.NetworkPolicy = r.NetworkPolicy && r.Flannel
	if cni.Plugin == inventory.CNICilium {
		r.Cilium = cni.Cilium.Release()
	}
	return r
}
