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
