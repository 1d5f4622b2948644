package download

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressIsThrottledAndIgnoresResumedBytesInItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var events []Progress
		m := &meter{report: func(p Progress) { events = append(events, p) }}
		s := m.begin(1000)
		m.advance(s, share{500, 1000}, 0)
		for n := range int64(200) {
			time.Sleep(10 * time.Millisecond)
			m.advance(s, share{501 + n, 1000}, 1)
		}
		if len(events) != 9 || events[8] != (Progress{Done: 700, Total: 1000, Files: 1, Left: 3 * time.Second}) {
			t.Errorf("events: %+v", events)
		}
	})
}
