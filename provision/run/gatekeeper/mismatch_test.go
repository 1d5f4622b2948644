package gatekeeper

import (
	"strings"
	"testing"
)

func TestADifferenceIsOneSentenceWithItsAdvice(t *testing.T) {
	for field, want := range map[string]string{
		endpointField:          "); run ha-install migrate endpoint INVENTORY",
		"spec.network.podCIDR": "); set these fields back",
	} {
		if got := new(finder).differs(OtherPodNetwork, immutable([]Difference{{field, "a", "b"}})).Text; !strings.Contains(got, want) {
			t.Errorf("%s: %q lacks %q", field, got, want)
		}
	}
}
