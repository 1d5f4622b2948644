package agreement

import (
	"fmt"
	"testing"
)

func TestTheMajorityOfTheVotersDecides(t *testing.T) {
	for _, row := range []struct {
		values string // one letter for each master; - for one that lacks the file
		voters int
		want   string
	}{
		{"aaa", 3, "[]"},
		{"a-a", 3, "[]"},
		{"baa", 3, "[cp-1 differs from cp-2, cp-3 in f]"},
		{"abaca", 5, "[cp-2 differs from cp-1, cp-3, cp-5 in f cp-4 differs from cp-1, cp-3, cp-5 in f]"},
		{"ab", 3, "[cp-1, cp-2 differ in f, and none has a majority]"},
		{"aab", 5, "[cp-1, cp-2, cp-3 differ in f, and none has a majority]"},
		{"aabb", 4, "[cp-1, cp-2, cp-3, cp-4 differ in f, and none has a majority]"},
	} {
		masters := map[string]Values{}
		for i, value := range row.values {
			if value != '-' {
				masters[fmt.Sprint("cp-", i+1)] = Values{"f": string(value)}
			}
		}
		if got := fmt.Sprint(Compare(masters, row.voters)); got != row.want {
			t.Errorf("%s of %d: %s", row.values, row.voters, got)
		}
	}
}
