package apply_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// slowFacts is a host that needs a while for preflight's script.
type slowFacts struct {
	host.Host
	needs time.Duration
}

func (h slowFacts) Query(ctx context.Context, argv ...string) ([]byte, error) {
	if slices.Contains(argv, shell.Text("hostfacts/facts.sh")) {
		select {
		case <-time.After(h.needs):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return h.Host.Query(ctx, argv...)
}

func TestPreflightTellsASlowHostFromOneThatHangs(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, dir)
		applyWith := func(needs time.Duration) error {
			ctx := w.Begin(t.Context(), nil)
			s := session.Connect(ctx, c, dir, func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
				h, err := w.Dial(ctx, c, ih, dir)
				if err == nil && ih.Name == "cp-2" {
					h = slowFacts{h, needs}
				}
				return h, err
			})
			defer s.Close()
			return apply.Workflow(apply.Options{}).Run(ctx, s, nil, &phase.Runner{})
		}
		if err := applyWith(50 * time.Second); err != nil {
			t.Errorf("a slow host: %v", err)
		}
		if err := applyWith(time.Hour); err == nil || !strings.Contains(err.Error(), "cp-2: Facts: no answer in time") {
			t.Errorf("a host that hangs: %v", err)
		}
	})
}
