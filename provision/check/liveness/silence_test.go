package liveness

import (
	"testing"
	"time"
)

func TestHowLongToWatch(t *testing.T) {
	const whole, day = 2 * time.Minute, 24 * time.Hour
	long, minute, seconds := new(day), new(time.Minute), new(5*time.Second)
	both := []time.Duration{day, day}
	for _, row := range []struct {
		name string
		seen silence
		want time.Duration
	}{
		{"nobody knows anything", silence{}, whole},
		{"a master died yesterday", silence{master: true, node: long, lease: long, balancers: both}, 10 * time.Second},
		{"a master needs no lease", silence{master: true, node: long, balancers: both}, 10 * time.Second},
		{"a worker died yesterday", silence{node: long, lease: long}, 10 * time.Second},
		{"a minute has passed already", silence{master: true, node: minute, lease: long, balancers: both}, time.Minute},
		{"one balancer saw it until 5 s ago", silence{master: true, node: long, balancers: []time.Duration{day, *seconds}}, 115 * time.Second},
		{"one balancer still sees it", silence{master: true, node: long, balancers: []time.Duration{day, 0}}, whole},
		{"its kubelet wrote 5 s ago", silence{node: long, lease: seconds}, 115 * time.Second},
		{"its Node is not unknown, as after a loss of quorum", silence{master: true, lease: long, balancers: both}, whole},
		{"a worker's Node alone is one source", silence{node: long}, whole},
		{"behind an external balancer, only a master's kubelet is known", silence{master: true, node: long, lease: long}, whole},
		{"a host in maintenance may be rebooting", silence{planned: true, master: true, node: long, lease: long, balancers: both}, whole},
		{"a time in the future does not prolong the wait", silence{node: new(-time.Hour), lease: long}, whole},
	} {
		if got := row.seen.watch(); got != row.want {
			t.Errorf("%s: watch for %s, want %s", row.name, got, row.want)
		}
	}
}
