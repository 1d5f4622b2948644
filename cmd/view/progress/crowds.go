package progress

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
)

// crowdUpdate is how often a crowd of more than format.Few hosts says how far it is.
const crowdUpdate = 10 * time.Second

// crowds condenses the events of phases that run on several hosts. Failures keep their own
// lines, and so do changes to one host at a time.
type crowds struct {
	// next lists, for each phase, its crowd in each stage that has it. A phase may run in several.
	next map[phase.Target][]*crowd
	of   map[phase.Target]*crowd // of the phases that have started
	open []*crowd                // have events that are not summed up yet
}

// crowd is one phase on several hosts of one stage.
type crowd struct {
	phase                string
	parallel             bool
	size, running, ended int
	changed              []phase.Event
	skipped              int
	began, said, now     time.Time
	stage                int
}

// condense returns the events to show in place of e.
func (cs *crowds) condense(e phase.Event) (shown []phase.Event) {
	target := phase.Target{Phase: e.Phase, Host: e.Host}
	switch e.Kind {
	case phase.Workflow:
		shown = cs.flush()
		cs.find(e.Stages)
	case phase.Started:
		if next := cs.next[target]; len(next) > 0 {
			cs.of[target], cs.next[target] = next[0], next[1:]
			// Hosts that were left out never end their phase.
			shown = cs.flushIf(func(c *crowd) bool { return c.stage < next[0].stage && c.running == 0 })
		}
	}
	c := cs.of[target]
	if c == nil || c.size == 1 || !c.parallel && c.size <= format.Few {
		return append(shown, e)
	}
	if !slices.Contains(cs.open, c) {
		cs.open, c.began, c.said = append(cs.open, c), e.Time, e.Time
	}
	return slices.Concat(shown, c.count(e), cs.flushIf(func(c *crowd) bool { return c.ended == c.size }))
}

func (cs *crowds) find(stages []phase.Planned) {
	cs.next, cs.of = map[phase.Target][]*crowd{}, map[phase.Target]*crowd{}
	for i, s := range stages {
		named := map[string]*crowd{}
		for _, t := range s.Phases {
			if named[t.Phase] == nil {
				named[t.Phase] = &crowd{phase: t.Phase, parallel: s.Parallel, stage: i}
			}
			named[t.Phase].size++
			cs.next[t] = append(cs.next[t], named[t.Phase])
		}
	}
}

// flush returns the sums of all open crowds.
func (cs *crowds) flush() []phase.Event { return cs.flushIf(func(*crowd) bool { return true }) }

func (cs *crowds) flushIf(over func(*crowd) bool) (sums []phase.Event) {
	cs.open = slices.DeleteFunc(cs.open, func(c *crowd) bool {
		if !over(c) {
			return false
		}
		sums = append(sums, c.sums()...)
		c.changed, c.skipped = nil, 0
		return true
	})
	return sums
}

// sums returns one event for the hosts that changed, and one for those that did not.
func (c *crowd) sums() (sums []phase.Event) {
	switch {
	case len(c.changed) == 1:
		sums = append(sums, c.changed[0])
	case len(c.changed) > 1:
		sum := c.event(phase.Finished, len(c.changed), "")
		var hosts []string
		var sent int64
		for _, e := range c.changed {
			if hosts = append(hosts, e.Host); e.Transfer != nil {
				sent += e.Transfer.Done
			}
		}
		if sent > 0 && sum.Elapsed > 0 {
			sum.Transfer = &phase.Transfer{Done: sent, Total: sent, Rate: float64(sent) / sum.Elapsed.Duration().Seconds()}
		}
		if len(hosts) <= format.Few {
			sum.Message = format.Some(slices.Sorted(slices.Values(hosts)))
		}
		sums = append(sums, sum)
	}
	if c.skipped > 0 {
		sums = append(sums, c.event(phase.Skipped, c.skipped, ""))
	}
	return sums
}

func (c *crowd) count(e phase.Event) []phase.Event {
	c.now = e.Time
	switch e.Kind {
	case phase.Started:
		c.running++
		return nil
	case phase.Finished, phase.Skipped, phase.Failed, phase.Stopped:
		c.running--
		c.ended++
	}
	switch {
	case e.Kind == phase.Skipped:
		c.skipped++
		return nil
	case !c.parallel:
		return []phase.Event{e}
	case e.Kind == phase.Finished:
		c.changed = append(c.changed, e)
	case c.size <= format.Few, e.Kind != phase.Waiting && e.Kind != phase.Progress:
		return []phase.Event{e}
	}
	if c.size <= format.Few || c.running == 0 || e.Time.Sub(c.said) < crowdUpdate {
		return nil
	}
	c.said = e.Time
	what := fmt.Sprintf("%d of them", c.running)
	if e.Kind == phase.Waiting {
		what += "; " + e.Host + " waits for " + e.Message
	}
	return []phase.Event{c.event(phase.Waiting, c.size, what)}
}

func (c *crowd) event(kind phase.EventKind, hosts int, message string) phase.Event {
	who := fmt.Sprintf("%d hosts", hosts)
	if hosts == 1 {
		who = "1 host"
	}
	return phase.Event{Time: c.now, Kind: kind, Phase: c.phase, Host: who, Message: message, Elapsed: units.Seconds(c.now.Sub(c.began))}
}
