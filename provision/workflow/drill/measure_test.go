package drill

import (
	"testing"
)

func TestAFaultDoesNotExpireWhileItIsMeasured(t *testing.T) {
	if longest := max(minFaultDuration, failoverTimeout) + repairBudget; longest >= MaxFaultDuration {
		t.Errorf("a scenario may take %s, but the host ends its fault after %s", longest, MaxFaultDuration)
	}
}
