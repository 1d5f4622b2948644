package podnetwork

import "testing"

func TestDataPathScopeCoveredBy(t *testing.T) {
	proved := dataPathScope{network: "abc", nodes: []string{"1", "2", "3"}}.String()
	for _, row := range []struct {
		name  string
		now   dataPathScope
		noted string
		want  bool
	}{
		{"the same", dataPathScope{"abc", []string{"1", "2", "3"}}, proved, true},
		{"a Node has left", dataPathScope{"abc", []string{"1", "3"}}, proved, true},
		{"a Node has joined", dataPathScope{"abc", []string{"1", "2", "3", "4"}}, proved, false},
		{"a Node was recreated", dataPathScope{"abc", []string{"1", "2", "5"}}, proved, false},
		{"another network", dataPathScope{"abd", []string{"1", "2", "3"}}, proved, false},
		{"nothing is noted", dataPathScope{"abc", []string{"1"}}, "", false},
		{"the note of an older release: a digest alone", dataPathScope{"abc", []string{"1"}}, "abc", false},
	} {
		if got := row.now.coveredBy(row.noted); got != row.want {
			t.Errorf("%s: %t", row.name, got)
		}
	}
}
