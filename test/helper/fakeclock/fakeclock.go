package fakeclock

import (
	"sync"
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

// excused are the tests that have called Without.
var excused sync.Map

// Without lets a test use the real clock. The fake one stands still while a goroutine waits for a mutex.
func Without(t testing.TB) { excused.Store(t, true) }

// Require fails a test that runs on the real clock, where a busy machine makes time limits expire.
func Require(t testing.TB) {
	t.Helper()
	_, mayUseReal := excused.Load(t)
	if now := time.Now(); !mayUseReal && now != now.Round(0) { // only the real clock has a monotonic reading
		t.Fatal("this needs the fake clock: wrap it in fakeclock.Run")
	}
}
