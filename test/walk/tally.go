package walk

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Tally counts how often the verb of each kind of move did its work. A move may meet a state in which its verb must
// refuse, so no single failure is wrong. A verb that hardly ever works is broken, or the walks do not reach it.
type Tally struct {
	mu            sync.Mutex
	tried, worked map[string]int
}

// A verb must work in one of fairShare moves. With fewer than enoughTries, that could be bad luck.
const fairShare, enoughTries = 10, 40

func (t *Tally) count(what string, worked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tried == nil {
		t.tried, t.worked = map[string]int{}, map[string]int{}
	}
	t.tried[what]++
	if worked {
		t.worked[what]++
	}
}

// Report returns a line for each kind of move, and the kinds that lack their fair share.
func (t *Tally) Report() (table string, starved []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(t.tried)) {
		fmt.Fprintf(&b, "%-20s worked in %d of %d moves\n", what, t.worked[what], t.tried[what])
		if t.tried[what] >= enoughTries && t.worked[what]*fairShare < t.tried[what] {
			starved = append(starved, what)
		}
	}
	return b.String(), starved
}

// kind returns the row in which the command of a move is counted.
func (c command) kind(m Move) string {
	if c.at != "" {
		return m.What + " to a moment"
	}
	return m.What
}
