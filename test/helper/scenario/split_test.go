package scenario

import (
	"fmt"
	"slices"
	"testing"
)

// No run may be in both parts or in neither, and each has its turn in the first.
func TestTheTwoPartsHaveEachRunOnce(t *testing.T) {
	var all []int
	for n := 1; n <= FewPoints; n++ {
		all = append(all, n)
		hadTurn := map[int]bool{}
		for commit := range 100 {
			t.Setenv("HA_INSTALL_SAMPLE", fmt.Sprint(commit))
			two, rest := splitOffTwo(all)
			if len(two) != min(2, n) || !slices.Equal(slices.Sorted(slices.Values(slices.Concat(two, rest))), all) {
				t.Fatalf("%v became %v and %v", all, two, rest)
			}
			for _, run := range two {
				hadTurn[run] = true
			}
		}
		if n == FewPoints && len(hadTurn) != n {
			t.Errorf("only %v have been among the first", hadTurn)
		}
	}
}
