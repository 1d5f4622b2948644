package scenario

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// Applying returns the Workflow for `ha-install apply`.
func Applying(name string, c *inventory.Cluster, start *sim.State, dirs [2]string) Workflow {
	return Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error {
			with, dir := RunInputs(w, c, dirs, again)
			_, err := ApplyAll(ctx, w, with, dir, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return Unfinished(w, c) },
	}
}

// Resetting returns the Workflow for `ha-install reset`. Apply must work after it.
func Resetting(name string, c *inventory.Cluster, start *sim.State, dirs [2]string) Workflow {
	return Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			w.MayLoseQuorum = true
			return ResetBelow(ctx, w, c, dirs[0], cut)
		},
		Wrong: func(w *sim.World) string { return NotReset(w, c) },
		Then: func(ctx context.Context, w *sim.World) error {
			if _, err := ApplyAll(ctx, w, c, dirs[1], nil, nil); err != nil {
				return fmt.Errorf("apply after reset: %w", err)
			}
			if bad := append(w.Violations(), Unfinished(w, c)); strings.Join(bad, "") != "" {
				return fmt.Errorf("apply after reset: %q", bad)
			}
			return nil
		},
	}
}

// Maintaining wraps a workflow that must leave a complete cluster. wrong makes further checks.
func Maintaining(
	name string, c *inventory.Cluster,
	start *sim.State, what session.Workflow, wrong func(w *sim.World) string,
) Workflow {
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

// NotTheLock is a Workflow.About filter that skips locking, which is the same in every
// workflow.
func NotTheLock(c sim.Call) bool { return c.Name != "lock" && c.Name != "raise" }

// IsBalancerCall is a Workflow.About filter for the calls that set up or stop a balancer.
func IsBalancerCall(c sim.Call) bool {
	for _, of := range []string{"haproxy", "keepalived", "owed/balancer", "dpkg"} {
		if strings.Contains(c.Name, of) {
			return true
		}
	}
	return false
}
