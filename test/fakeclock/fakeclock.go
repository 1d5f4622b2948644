package fakeclock

import (
	"testing"
	"testing/synctest"
	"time"
)

// Run runs f where the clock is false: hosts take the time of real ones,
// and no test waits for them.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // a bubble begins in 2000, before our certificates do
		f(t)
	})
}
