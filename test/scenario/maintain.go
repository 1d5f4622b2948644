package scenario

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/sim"
)

// RunWorkflow does a chore; what it said is returned.
func RunWorkflow(ctx context.Context, w *sim.World, c *inventory.Cluster, what session.Workflow, cut *sim.Cut) (phase.Tally, string, error) {
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, "", w.Dial)
	defer site.Close()
	var said strings.Builder
	run := phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			fmt.Fprintln(&said, e.Message)
		}
	}}
	err := what.Run(ctx, site, nil, &run)
	return run.Tally(), said.String(), err
}

// Maintaining is a chore as a workflow; wrong says what it has not done.
func Maintaining(name string, c *inventory.Cluster, start *sim.State, what session.Workflow, wrong func(w *sim.World) string) Workflow {
	return Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, _, err := RunWorkflow(ctx, w, c, what, cut)
			return err
		},
		Wrong: func(w *sim.World) string {
			if text := Unfinished(w, c); text != "" {
				return text
			}
			return wrong(w)
		},
		About: NotTheLock,
	}
}

const Mega = 1 << 20

// Full is a finished cluster that takes no write: two members have said so.
func Full(w *sim.World) { w.Bloat(33*Mega, 33*Mega, 5*Mega, 32*Mega, "cp-1", "cp-3") }

// Largest says which database is larger than it should be.
func Largest(w *sim.World, most int64) string {
	for name, size := range w.Databases() {
		if size > most {
			return fmt.Sprintf("the database of %s has %d bytes", name, size)
		}
	}
	return ""
}

func WithoutAlarms(w *sim.World) string {
	if n := w.Alarms(); n > 0 {
		return fmt.Sprintf("%d alarms are left", n)
	}
	return Largest(w, 5*Mega)
}
