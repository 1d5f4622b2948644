package backup

import (
	"slices"
	"testing"
	"time"
)

// A schedule runs for three weeks, and prunes after each backup. Every third backup is taken out of turn.
func TestRetentionReachesBackAWeekAndStaysSmall(t *testing.T) {
	rule := Rule{Keep: 7, Daily: 7}
	for _, every := range []time.Duration{10 * time.Minute, time.Hour, 7 * time.Hour, day} {
		start := time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC)
		var kept []Entry
		for i := 0; time.Duration(i)*every < 21*day; i++ {
			now := start.Add(time.Duration(i) * every)
			kept = slices.Insert(kept, 0, Entry{Path: Name(now), Manifest: Manifest{Cluster: "prod", Time: now, Extra: i%3 == 2}})
			decisions := Decide(kept, "prod", rule, now, func(Entry) bool { return true })
			kept = nil
			regular := 0
			for _, d := range decisions {
				if !d.Remove {
					kept = append(kept, d.Entry)
				}
				if !d.Remove && !d.Manifest.Extra {
					regular++
				}
			}
			reach := now.Sub(kept[len(kept)-1].Manifest.Time)
			if reach < min(7*day, now.Sub(start)) || regular < min(rule.Keep, i+1-(i+1)/3) || len(kept) > 2*rule.Keep+rule.Daily+1 {
				t.Fatalf("every %s, at %s: %d backups, %d of them regular, reach back %s", every, now, len(kept), regular, reach)
			}
		}
	}
}
