package quorum

import (
	"strings"
	"testing"
)

func TestOnlyAMemberThatDoesNotVoteIsRemovedByHand(t *testing.T) {
	advice := func(faults ...fault) string { return Want{}.definite(Assess(observed(3, faults...))).run }
	if got := advice(noHost(3)); strings.Contains(got, "etcdctl") || !strings.HasSuffix(got, "ha-install remove INVENTORY cp-3") {
		t.Errorf("a healthy voter that the inventory lacks: %s", got)
	}
	got := advice(dead(3), noHost(3))
	for _, want := range []string{"as root on cp-1: etcdctl --endpoints https://", " --cacert /", " --cert /", " --key /", " member remove "} {
		if !strings.Contains(got, want) {
			t.Errorf("a dead voter that the inventory lacks: no %q in %s", want, got)
		}
	}
}
