package bundle

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// Component is one piece of software. Only Type and Name are required.
type Component struct {
	Type    string // "application", "container" or "library"
	Name    string
	Version string
	SHA256  string // 64 hex digits, without "sha256:"
	URL     string // where it came from; written as given, so leave credentials out
	PURL    string // package URL, which vulnerability scanners look up
	Signer  string // the identity whose signature was verified
}

// CycloneDX returns a CycloneDX 1.6 document in JSON. The same set of parts gives the
// same bytes: they are sorted, and there is no time and no serial number.
func CycloneDX(subject Component, parts []Component) ([]byte, error) {
	// The schema forbids duplicates.
	parts = slices.Compact(slices.SortedFunc(slices.Values(parts), compare))
	var all []cdx.Component
	for _, c := range append([]Component{subject}, parts...) {
		if err := c.validate(); err != nil {
			return nil, fmt.Errorf("SBOM component %q: %w", c.Name, err)
		}
		all = append(all, c.convert())
	}
	bom := cdx.NewBOM()
	bom.Metadata, bom.Components = &cdx.Metadata{Component: &all[0]}, new(all[1:])
	var out bytes.Buffer
	encoder := cdx.NewBOMEncoder(&out, cdx.BOMFileFormatJSON).SetPretty(true).SetEscapeHTML(false)
	// Scanners refuse a version that they do not know, so it does not follow the library's.
	if err := encoder.EncodeVersion(bom, cdx.SpecVersion1_6); err != nil {
		return nil, fmt.Errorf("encode the SBOM: %w", err)
	}
	return out.Bytes(), nil
}

func compare(a, b Component) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Type, b.Type),
		cmp.Compare(a.URL, b.URL), cmp.Compare(a.PURL, b.PURL), cmp.Compare(a.SHA256, b.SHA256), cmp.Compare(a.Signer, b.Signer))
}

var (
	types  = []string{"application", "container", "library"}
	hexSum = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)
)

func (c Component) validate() error {
	switch {
	case !slices.Contains(types, c.Type):
		return fmt.Errorf("type is %q, want one of %q", c.Type, types)
	case c.Name == "":
		return fmt.Errorf("the %s has no name", c.Type)
	case c.SHA256 != "" && !hexSum.MatchString(c.SHA256):
		return fmt.Errorf("SHA-256 is %q, want 64 hex digits", c.SHA256)
	}
	return nil
}

func (c Component) convert() cdx.Component {
	out := cdx.Component{Type: cdx.ComponentType(c.Type), Name: c.Name, Version: c.Version, PackageURL: c.PURL}
	if c.SHA256 != "" {
		out.Hashes = &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: c.SHA256}}
	}
	if c.URL != "" {
		out.ExternalReferences = &[]cdx.ExternalReference{{Type: cdx.ERTypeDistribution, URL: c.URL}}
	}
	if c.Signer != "" { // CycloneDX has no field for the signer of a file
		out.Properties = &[]cdx.Property{{Name: "ha-install:signer", Value: c.Signer}}
	}
	return out
}
