package changelog

import (
	"testing"
	"time"
)

// The recorders of earlier releases did not mark what they saw after a stall.
func TestMastersThatDisagreeGiveNoExactMoment(t *testing.T) {
	for name, row := range map[string]struct {
		seen func(int64) time.Time
		want Instant
	}{
		"a stall of ten seconds": {func(n int64) time.Time {
			if n >= 8 && n < 18 {
				n = 18
			}
			return eachSecond(n)
		}, Instant{7, eachSecond(18), false}},
		"a usual delay": {
			func(n int64) time.Time { return eachSecond(n).Add(20 * time.Millisecond) },
			Instant{14, eachSecond(15).Add(20 * time.Millisecond), true},
		},
	} {
		sound, other := Directory(t.TempDir()), Directory(t.TempDir())
		put(t, sound, 2, 20, nil)
		f, data := fileOf(t, 2, 20, nil, row.seen)
		must(t, other.WriteFile(t.Context(), f.Path, data))
		var told []string
		if got, ok, err := archiveOf(t, nil, &told, sound, other).At(t.Context(), ours, eachSecond(15)); err != nil || !ok || got != row.want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
