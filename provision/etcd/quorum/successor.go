package quorum

import (
	"cmp"
	"slices"
	"time"
)

// Successor picks the next leader: the healthy, directly reachable follower with the
// fastest disk. Inventory order breaks ties. ok is false if there is none.
func (v Verdict) Successor() (m Member, ok bool) {
	fit := v.only(func(m Member) bool {
		return m.Role == Voter && m.Healthy && !m.Leader && m.Host != "" && m.Via == ""
	})
	if len(fit) == 0 {
		return m, false
	}
	return slices.MinFunc(fit, func(a, b Member) int { return cmp.Compare(diskClass(a), diskClass(b)) }), true
}

// diskClass buckets fsync latency in doublings from 1 ms, because smaller differences are
// noise. Unknown latency ranks slowest.
func diskClass(m Member) int {
	d := m.FsyncP99.Duration()
	if d <= 0 {
		return 64
	}
	class := 0
	for most := time.Millisecond; d > most; most *= 2 {
		class++
	}
	return class
}
