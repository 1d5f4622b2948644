package upgrade

import (
	"strings"
	"testing"
)

func TestWhichStepsAreAllowed(t *testing.T) {
	const old, next = "v1.36.8", "v1.37.3"
	plain, emulating := progress{actsAs: old}, progress{actsAs: old, emulator: next}
	finalizing := progress{actsAs: old, emulator: next, committed: "cp-1 has begun"}
	for _, row := range []struct {
		name     string
		from     progress
		step     Step
		to, want string
	}{
		{"an upgrade", plain, Whole, next, ""},
		{"an interrupted upgrade", progress{actsAs: old, committed: "begun"}, Whole, next, ""},
		{"reversible, by a minor", plain, Reversible, next, ""},
		{"reversible, by a patch", plain, Reversible, "v1.36.9", "same minor"},
		{"reversible again", emulating, Reversible, next, ""},
		{"reversible to another target", emulating, Reversible, "v1.37.4", "keeps its target"},
		{"an upgrade while there is a way back", emulating, Whole, next, "upgrade finalize --to v1.37.3"},
		{"back", emulating, Back, old, ""},
		{"back, with the new version in the inventory", emulating, Back, next, "back --to v1.36.8"},
		{"back again", plain, Back, old, ""},
		{"back from a whole upgrade", progress{actsAs: next}, Back, old, "no way back from v1.37.3"},
		{"back once finalize has begun", finalizing, Back, old, "cannot go back"},
		{"finalize", emulating, Finalize, next, ""},
		{"finalize, with the old version in the inventory", emulating, Finalize, old, "finalize --to v1.37.3"},
		{"an interrupted finalize", finalizing, Finalize, next, ""},
		{"finalize with only workers left", progress{actsAs: next}, Finalize, next, ""},
		{"finalize what never began", plain, Finalize, next, "nothing to finalize"},
	} {
		err := row.from.allows(row.step, row.to)
		if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: want %q, got %v", row.name, row.want, err)
		}
	}
}
