package upstream

import "github.com/ha-install/ha-install/provision/software/registry"

// Pin replaces the pins of a fetcher.
func (f *Fetcher) Pin(digests map[string]string) {
	f.pins = map[string]pin{}
	for ref, digest := range digests {
		f.pins[ref] = pin{digest}
	}
}

// TreatAsUpstream keeps all requests on the local image mirror, but applies the rules for upstream's registries.
func (f *Fetcher) TreatAsUpstream() {
	f.images = registry.New(f.files, f.settings.Mirror.Images)
	f.settings.Mirror.Images = ""
}

// AsIfSignersWereBuiltIn keeps a test's signers, but no longer takes them for a sign of the operator's own builds.
// The distributions' keys would then be the true ones, so it skips the packages' signatures.
func (f *Fetcher) AsIfSignersWereBuiltIn() {
	f.settings.Trust, f.settings.SkipSignatures = "", append(f.settings.SkipSignatures, "packages")
}
