package bundle

import (
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

// SBOMName is the entry with the bill of materials, in CycloneDX.
const SBOMName = "sbom.cdx.json"

// SBOM describes the items and where they came from.
func (m Manifest) SBOM() ([]byte, error) {
	var parts []Component
	for _, item := range m.Items {
		c := Component{Type: "application", Name: item.Path, Version: item.Version, SHA256: item.SHA256,
			URL: item.Origin.URL, Signer: item.Origin.SignedBy}
		switch item.Kind {
		case KindImage, KindAddonImage:
			name, tag, _ := strings.Cut(path.Base(item.Origin.URL), ":")
			name, byDigest := strings.CutSuffix(name, "@sha256")
			query := url.Values{"repository_url": {path.Join(path.Dir(item.Origin.URL), name)}}
			if !byDigest {
				query.Set("tag", tag)
			}
			c.Type, c.PURL = "container", fmt.Sprintf("pkg:oci/%s@sha256%%3A%s?%s", name, item.Origin.SHA256, query.Encode())
		case KindPackage:
			vendor, release, _ := strings.Cut(item.Package.Distribution, " ")
			c.Type, c.PURL = "library", fmt.Sprintf("pkg:%s/%s/%s@%s?distro=%[2]s-%[5]s", distribution.FormatOf(vendor), vendor, url.QueryEscape(item.Package.Name), url.QueryEscape(item.Version), release)
		}
		parts = append(parts, c)
	}
	return CycloneDX(Component{Type: "application", Name: "ha-install-bundle", Version: m.KubernetesVersion}, parts)
}

// SignatureWarning names the downloads whose signatures were skipped. It is "" if there are none.
func (m Manifest) SignatureWarning() string {
	var names []string
	for _, item := range m.Items {
		name := path.Base(item.Origin.URL)
		if item.Package != nil {
			name = "packages for " + item.Package.Distribution
		}
		if item.Origin.SignatureSkipped && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "warning: signatures were skipped on request; only sums were checked for " + strings.Join(names, ", ")
}
