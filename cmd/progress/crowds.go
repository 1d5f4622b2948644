package progress

import (
	"fmt"
	"time"

	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
)

// crowdUpdate is how often a crowd says how far it is.
const crowdUpdate = 10 * time.Second

// crowds condenses the events of phases that run on many hosts. Failures keep their own
// lines, and so do changes to one host at a time.
type crowds struct {
	of   map[phase.Target]*crowd
	open *crowd // has events that are not summed up yet
}

// crowd is one phase on more than format.Few hosts of one stage.
type crowd struct {
	phase            string
	parallel         bool
	size, running    int
	changed, skipped int
	began, said, now time.Time
}

// condense returns the events to show in place of e.
func (cs *crowds) condense(e phase.Event) (shown []phase.Event) {
	if e.Kind == phase.Workflow {
		cs.find(e.Stages)
	}
	c := cs.of[phase.Target{Phase: e.Phase, Host: e.Host}]
	if cs.open != nil && cs.open != c && cs.open.running == 0 {
		shown = cs.flush()
	}
	if c == nil {
		return append(shown, e)
	}
	if cs.open == nil {
		cs.open, c.began, c.said = c, e.Time, e.Time
	}
	return append(shown, c.count(e)...)
}

func (cs *crowds) find(stages []phase.Planned) {
	cs.of = map[phase.Target]*crowd{}
	for _, s := range stages {
		targets := map[string][]phase.Target{}
		for _, t := range s.Phases {
			targets[t.Phase] = append(targets[t.Phase], t)
		}
		for name, all := range targets {
			if len(all) <= format.Few {
				continue
			}
			c := &crowd{phase: name, parallel: s.Parallel, size: len(all)}
			for _, t := range all {
				cs.of[t] = c
			}
		}
	}
}

// flush returns the sums of the open crowd.
func (cs *crowds) flush() (sums []phase.Event) {
	c := cs.open
	if cs.open = nil; c == nil {
		return nil
	}
	if c.changed > 0 {
		sums = append(sums, c.event(phase.Finished, c.changed, ""))
	}
	if c.skipped > 0 {
		sums = append(sums, c.event(phase.Skipped, c.skipped, ""))
	}
	c.changed, c.skipped = 0, 0
	return sums
}

func (c *crowd) count(e phase.Event) []phase.Event {
	c.now = e.Time
	switch e.Kind {
	case phase.Started:
		c.running++
		return nil
	case phase.Skipped:
		c.running--
		c.skipped++
		return nil
	case phase.Finished, phase.Failed, phase.Stopped:
		c.running--
	}
	switch {
	case !c.parallel:
		return []phase.Event{e}
	case e.Kind == phase.Finished:
		c.changed++
	case e.Kind != phase.Waiting && e.Kind != phase.Progress:
		return []phase.Event{e}
	}
	if c.running == 0 || e.Time.Sub(c.said) < crowdUpdate {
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
