package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/renew"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/sim"
)

// teachRenewals teaches hosts what a renewal sends.
func teachRenewals(w *sim.World) {
	w.StepScript(renew.RenewScript, func(h *sim.Host, args []string) []func() error {
		var acts []func() error
		for _, name := range args[5:] {
			acts = append(acts, func() error { return h.Renew(name) })
		}
		if args[4] == renew.RenewFiles {
			return acts
		}
		return append(acts, h.RestartColumn(args[2] != "")...)
	})
	w.StepScript(renew.RenewKubeletScript, func(h *sim.Host, args []string) []func() error { return h.AdoptKubelet(args[0], args[3], args[4]) })
}

func RenewAll(ctx context.Context, w *sim.World, c *inventory.Cluster, o renew.Options, cut *sim.Cut) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, "", w.Dial)
	defer site.Close()
	var run phase.Runner
	err := renew.Workflow(o).Run(ctx, site, nil, &run)
	return run.Tally(), err
}

// Aged is a finished cluster after f has made certificates older.
func Aged(t *testing.T, c *inventory.Cluster, f func(w *sim.World)) *sim.State {
	t.Helper()
	start := Finished(t, c, c)
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		f(w)
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	return state
}

// Late are certificates of all masters that have all expired.
func Late(w *sim.World) {
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		w.Host(name).Expire(time.Now().Add(-time.Minute))
	}
}
