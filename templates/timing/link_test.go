package timing

import (
	"testing"
	"time"
)

func TestRoundTrip(t *testing.T) {
	type samples = map[string][]int // in milliseconds
	for _, row := range []struct {
		name                string
		seen                samples
		roundTrip, distance int64 // milliseconds
	}{
		{"nothing is measured yet", nil, 0, 0},
		{"all hosts are far away", samples{"a": {300}, "b": {310}, "c": {290}}, 310, 300},
		{"one host is far away", samples{"a": {1}, "b": {1}, "c": {200}}, 200, 1},
		{"one host has become busy", samples{"a": {1}, "b": {1}, "c": {1, 2000}}, 1, 1},
		{"an upload fills the line", samples{"a": {50, 900}, "b": {50, 800}, "c": {50, 850}}, 850, 50},
		{"the upload has ended", samples{"a": {50, 900, 50}, "b": {50, 800, 50}}, 50, 50},
		{"the line has stalled", samples{"a": {50, 9000}}, 3000, 50},
	} {
		link := LinkOf(WithLink(t.Context()))
		for host, all := range row.seen {
			for _, took := range all {
				link.Record(host, time.Duration(took)*time.Millisecond)
			}
		}
		if r, d := link.RoundTrip(), link.Distance(); r.Milliseconds() != row.roundTrip || d.Milliseconds() != row.distance {
			t.Errorf("%s: round trip %s, distance %s; want %d ms and %d ms", row.name, r, d, row.roundTrip, row.distance)
		}
	}
}

func TestOurOwnUploadToOneHostCounts(t *testing.T) {
	link := LinkOf(WithLink(t.Context()))
	for _, host := range []string{"a", "b", "c"} {
		link.Record(host, 50*time.Millisecond)
	}
	if link.RecordLoaded("c", 2*time.Second); link.RoundTrip() != 2*time.Second || link.Distance() != 50*time.Millisecond {
		t.Errorf("during the upload: round trip %s, distance %s", link.RoundTrip(), link.Distance())
	}
	if link.Record("c", 50*time.Millisecond); link.RoundTrip() != 50*time.Millisecond {
		t.Errorf("after the upload: round trip %s", link.RoundTrip())
	}
}

func TestLimitsAndLatenciesFollowTheLink(t *testing.T) {
	const ms = time.Millisecond
	near, far := LinkOf(t.Context()), LinkOf(WithLink(t.Context()))
	far.Record("a", 300*ms)
	for _, row := range []struct {
		name      string
		got, want time.Duration
	}{
		{"an unmeasured link leaves a limit", near.Allow(300*ms, 4), 300 * ms},
		{"and a latency", near.Discount(150*ms, 1), 150 * ms},
		{"a limit grows by its round trips", far.Allow(300*ms, 4), 1500 * ms},
		{"jitter is not a slow etcd", far.Discount(380*ms, 1), time.Microsecond},
		{"a slow etcd still shows", far.Discount(950*ms, 1), 500 * ms},
	} {
		if row.got != row.want {
			t.Errorf("%s: %s, want %s", row.name, row.got, row.want)
		}
	}
}
