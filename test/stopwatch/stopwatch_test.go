package stopwatch

import (
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/fakeclock"
)

// verdict notes a failure instead of failing the test.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Errorf(string, ...any) { v.failed = true }

func TestOnlyWorkThatIsAlwaysLateFails(t *testing.T) {
	for name, row := range map[string]struct {
		seconds []int // of each try
		fails   bool
	}{
		"at the limit": {[]int{1}, false},
		"late twice":   {[]int{9, 2, 1}, false},
		"always late":  {[]int{2, 2, 2, 2}, true},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			got, tried := &verdict{TB: t}, 0
			WithinAfter(got, time.Second, "the work", func() func() {
				time.Sleep(time.Hour)
				tried++
				return func() { time.Sleep(time.Duration(row.seconds[tried-1]) * time.Second) }
			})
			if got.failed != row.fails || tried != len(row.seconds) {
				t.Errorf("%s: failed %t after %d tries", name, got.failed, tried)
			}
		})
	}
}
