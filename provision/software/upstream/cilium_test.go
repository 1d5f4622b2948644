package upstream

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

func TestTheDefaultCiliumIsPinned(t *testing.T) {
	var warnings []string
	f := &Fetcher{pins: pins, warn: func(text string) { warnings = append(warnings, text) }}
	for _, image := range f.cilium(inventory.DefaultCiliumVersion)[1:] {
		if pins[image.name] == nil {
			t.Errorf("%s has no pin", image.name)
		}
	}
	url, sum := CiliumChart(inventory.DefaultCiliumVersion)
	if err := f.acceptChart(&bundle.Origin{URL: url, SHA256: sum}); err != nil {
		t.Error(err)
	}
	if f.acceptChart(&bundle.Origin{URL: url, SHA256: "other"}) == nil {
		t.Error("another chart from upstream was accepted")
	}
	f.settings.Mirror.Files = "https://mirror.example.com"
	if f.acceptChart(&bundle.Origin{URL: url, SHA256: "other"}) == nil {
		t.Error("another chart from a mirror was accepted")
	}
	f.settings.Trust = "own-signers.pem"
	if err := f.acceptChart(&bundle.Origin{URL: url, SHA256: "other"}); err != nil || len(warnings) != 1 {
		t.Errorf("the operator's own build: %v, warnings %q", err, warnings)
	}
}
