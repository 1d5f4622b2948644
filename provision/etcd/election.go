package etcd

import (
	"context"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// rollCall collects the members that an observation could not reach. A request to a member without a leader
// waits for an election, for five seconds. Without a majority there is none, and a recovery would wait that long
// in each of its probes.
type rollCall struct {
	complete chan struct{} // closed when each member has answered or failed

	mu     sync.Mutex
	open   int
	absent []string // peer URLs
}

func newRollCall(members int) *rollCall {
	return &rollCall{complete: make(chan struct{}), open: members}
}

func (r *rollCall) note(peerURL string, answers bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !answers {
		r.absent = append(r.absent, peerURL)
	}
	if r.open--; r.open == 0 {
		close(r.complete)
	}
}

// rulesOutElection waits for the roll call, and reports whether too few of the listed voters are left for a majority.
func (r *rollCall) rulesOutElection(ctx context.Context, listed []quorum.Listed) bool {
	select {
	case <-r.complete:
	case <-ctx.Done():
		return false
	}
	voters, left := 0, 0
	for _, l := range listed {
		if l.Learner {
			continue
		}
		voters++
		if !slices.ContainsFunc(l.PeerURLs, func(url string) bool { return slices.Contains(r.absent, url) }) {
			left++
		}
	}
	return voters > 0 && left <= voters/2
}
