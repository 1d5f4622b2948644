package preflight

import (
	"strings"
	"testing"
)

func TestForbiddenTunnelsNameDisableForwarding(t *testing.T) {
	got := decideReach(testCluster(), []dial{{from: "cp-2", to: "cp-1", answer: prohibited}})
	if len(got) != 1 || !strings.Contains(got[0].Fix, "DisableForwarding no") {
		t.Errorf("%+v", got)
	}
}
