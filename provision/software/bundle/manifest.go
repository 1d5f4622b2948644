// Package bundle reads and writes the one file that brings the software to the
// hosts: a plain tar whose first entry, manifest.json, lists every other entry
// with its SHA-256 sum, the roles that need it and where it goes. The archive
// itself is not compressed, so that many hosts can be fed from it at once.
package bundle

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// The identity of a bundle's manifest.
const (
	APIVersion = "ha-install.io/v1alpha1"
	// APIVersionWithOrigins adds origins, an SBOM and several architectures.
	APIVersionWithOrigins = "ha-install.io/v1alpha2"
	ManifestKind          = "Bundle"
	ManifestName          = "manifest.json" // always the first entry
)

// Manifest is the table of contents of a bundle.
type Manifest struct {
	APIVersion        string `json:"apiVersion"`
	Kind              string `json:"kind"`
	KubernetesVersion string `json:"kubernetesVersion"` // "v1.36.3"
	Arch              string `json:"arch"`              // as Go names it: "amd64", or "amd64,arm64"
	// Distribution applies to all packages in older bundles. Open copies it to each
	// package and clears it.
	Distribution string `json:"distribution,omitempty"`
	Items        []Item `json:"items"`
}

// Architectures returns those that the bundle serves.
func (m Manifest) Architectures() []string { return strings.Split(m.Arch, ",") }

// ParseArch returns Go's name for an architecture that Go, uname or Docker names.
func ParseArch(text string) (string, error) {
	switch strings.TrimPrefix(strings.ToLower(text), "linux/") {
	case "amd64", "x86_64", "x86-64", "x64":
		return "amd64", nil
	case "arm64", "aarch64":
		return "arm64", nil
	}
	return "", fmt.Errorf("architecture %q is not supported; want amd64 or arm64", text)
}

// Distributions returns the sorted distributions that the packages name, if any.
func (m Manifest) Distributions() []string {
	seen := map[string]bool{}
	for _, item := range m.Items {
		if item.Package != nil && item.Package.Distribution != "" {
			seen[item.Package.Distribution] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// Kind says what an item is and so how it is installed.
type Kind string

const (
	KindBinary    Kind = "binary"     // an executable, copied to Dest
	KindCNIPlugin Kind = "cni-plugin" // the same, only for hosts that use the plugin
	KindImage     Kind = "image"      // an OCI archive for "ctr images import"
	KindPackage   Kind = "package"    // a .deb or an .rpm
	KindSBOM      Kind = "sbom"       // for no host
)

// PurposeProbe marks the image for the final data path check. It serves its host
// name on port 8080. Its command "get URL..." retries each URL, and fails with one line per
// URL that never answers. The image may also resolve $LOOKUP continuously and return the
// counts at POST /cgi-bin/lookups or /lookups.
const PurposeProbe = "probe"

// Item is one entry of the archive.
type Item struct {
	Path    string           `json:"path"` // in the archive
	Kind    Kind             `json:"kind"`
	Roles   []inventory.Role `json:"roles"` // the hosts that need it
	Version string           `json:"version"`
	SHA256  string           `json:"sha256"` // lower-case hex
	Size    int64            `json:"size"`   // bytes
	Mode    Mode             `json:"mode"`
	Dest    string           `json:"dest,omitempty"` // absolute path on the host; binary and cni-plugin
	// Images are the references that an import brings; Digests has the digest
	// of each one's manifest, which is what "ctr images ls" shows afterwards.
	Images  []string          `json:"images,omitempty"`
	Digests map[string]string `json:"digests,omitempty"`
	Package *Package          `json:"package,omitempty"`
	Purpose string            `json:"purpose,omitempty"` // PurposeProbe, PurposeEtcdStep or nothing
	Arch    string            `json:"arch,omitempty"`    // set only in a bundle for several
	Origin  Origin            `json:"origin,omitzero"`
	// NeededBy names the packages of an inventory that are this package, or depend on it. Unless it also
	// has Roles, no other host gets it.
	NeededBy []string `json:"neededBy,omitempty"`
}

// Origin is the download that an item came out of.
type Origin struct {
	URL    string `json:"url"`              // upstream's, or an image reference
	Mirror string `json:"mirror,omitempty"` // the server that was asked instead
	SHA256 string `json:"sha256"`           // of the file, or of the image's index
	// SignedBy is empty if no signature was checked.
	SignedBy         string `json:"signedBy,omitempty"`
	SignatureSkipped bool   `json:"signatureSkipped,omitempty"`
}

// Package identifies a package as dpkg or rpm does.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	// Distribution is the package's target, such as "debian 12"; "" means any.
	Distribution string `json:"distribution,omitempty"`
}

// For reports whether a host with the role needs the item.
func (i Item) For(role inventory.Role) bool { return slices.Contains(i.Roles, role) }

// Mode is a file's permission bits; JSON has them as an octal string, "0755".
type Mode fs.FileMode

// MarshalJSON writes the octal string.
func (m Mode) MarshalJSON() ([]byte, error) {
	return json.Marshal(fmt.Sprintf("%04o", uint32(m)))
}

// UnmarshalJSON reads the octal string and accepts permission bits only.
func (m *Mode) UnmarshalJSON(data []byte) error {
	var s string
	if err := json.Unmarshal(data, &s); err != nil {
		return fmt.Errorf("mode %s: want an octal string like \"0755\"", data)
	}
	n, err := strconv.ParseUint(s, 8, 32)
	if err != nil || fs.FileMode(n)&^fs.ModePerm != 0 {
		return fmt.Errorf("mode %q: want an octal string from \"0000\" to \"0777\"", s)
	}
	*m = Mode(n)
	return nil
}
