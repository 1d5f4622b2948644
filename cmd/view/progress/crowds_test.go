package progress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestManyHostsShareTheirLines(t *testing.T) {
	var out strings.Builder
	p := &plain{out: &out}
	p.begin(RunHead{})
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	send := func(kind phase.EventKind, name string, host int, message string) {
		now = now.Add(50 * time.Millisecond)
		p.event(phase.Event{Time: now, Kind: kind, Phase: name, Host: fmt.Sprint("w-", host), Message: message})
	}
	stages := []phase.Planned{{}, {Parallel: true}, {Parallel: true}}
	for i, name := range []string{"configure", "join", "labels"} {
		for host := range 200 {
			stages[i].Phases = append(stages[i].Phases, phase.Target{Phase: name, Host: fmt.Sprint("w-", host)})
		}
	}
	p.event(phase.Event{Kind: phase.Workflow, Stages: stages})
	end := func(name string, host int, special map[int]phase.EventKind, usual phase.EventKind) {
		if kind, found := special[host]; found {
			usual = kind
		}
		send(usual, name, host, "")
	}
	for host := range 200 {
		send(phase.Started, "configure", host, "")
		end("configure", host, map[int]phase.EventKind{7: phase.Finished}, phase.Skipped)
	}
	for _, name := range []string{"join", "labels"} {
		for host := range 200 {
			send(phase.Started, name, host, "")
		}
		for host := range 200 {
			send(phase.Waiting, name, host, "its kubelet")
			end(name, host, map[int]phase.EventKind{0: phase.Skipped, 150: phase.Failed}, phase.Finished)
		}
	}
	p.end(RunSummary{Result: resultFailed})
	golden.Check(t, "crowds.txt", []byte(out.String()))
}
