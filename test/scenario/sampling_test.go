package scenario_test

import (
	"slices"
	"testing"

	"github.com/ha-install/ha-install/test/scenario"
	"github.com/ha-install/ha-install/test/sim"
)

func TestASampleDoesNotDependOnTheOrderOfCalls(t *testing.T) {
	var cuts []sim.Cut
	for nth := range 100 {
		cuts = append(cuts, sim.Cut{Host: "cp-1", Name: "read", Nth: nth, Fault: sim.Reboots})
	}
	want := scenario.Sample(cuts, 3)
	slices.Reverse(cuts)
	spare := slices.IndexFunc(cuts, func(c sim.Cut) bool { return !slices.Contains(want, c) })
	if got := scenario.Sample(slices.Delete(cuts, spare, spare+1), 3); len(want) != 3 || !slices.Equal(got, want) {
		t.Errorf("another trace of the same run drew %v, want %v", got, want)
	}
}
