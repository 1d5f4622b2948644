package fakeclock

import (
	"testing"
	"testing/synctest"
	"time"
)

// Run runs f in a synctest bubble whose clock starts at the current time.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // a bubble starts in 2000, before the certificates are valid
		f(t)
	})
}
