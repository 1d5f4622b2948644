package scenario_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/scenario"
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

func TestSamplesReachEveryPointInTime(t *testing.T) {
	t.Setenv("HA_INSTALL_EVERYWHERE", "")
	all, tried := make([]int, 95), map[int]bool{}
	for i := range all {
		all[i] = i
	}
	for commit := range 100 {
		t.Setenv("HA_INSTALL_SAMPLE", fmt.Sprint(commit))
		few := scenario.SamplePoints(all)
		if len(slices.Compact(slices.Clone(few))) != scenario.FewPoints || !slices.Equal(few, scenario.SamplePoints(all)) {
			t.Fatalf("sample %d is %v, and then %v", commit, few, scenario.SamplePoints(all))
		}
		for _, point := range few {
			tried[point] = true
		}
	}
	if len(tried) != len(all) {
		t.Errorf("100 samples have tried %d of %d points", len(tried), len(all))
	}
}

func TestFaultsChangeWithTheCommitAndTheSeed(t *testing.T) {
	var cuts []sim.Cut
	for nth := range 100 {
		cuts = append(cuts, sim.Cut{Host: "cp-1", Name: "read", Nth: nth, Fault: sim.Reboots})
	}
	t.Setenv("HA_INSTALL_SEED", "1")
	tried, drawn := scenario.Sample(cuts, 2), map[sim.Cut]bool{}
	for commit := range 20 {
		t.Setenv("HA_INSTALL_SAMPLE", fmt.Sprint(commit))
		drawn[scenario.Sample(cuts, 1)[0]] = true
	}
	if len(drawn) != 2 || !drawn[tried[0]] || !drawn[tried[1]] {
		t.Errorf("20 commits drew %v, want each of %v", drawn, tried)
	}
	t.Setenv("HA_INSTALL_SEED", "2")
	if slices.Equal(scenario.Sample(cuts, 2), tried) {
		t.Errorf("another seed draws %v again", tried)
	}
}
