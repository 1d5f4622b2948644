package simulated

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// firewalled is a host that reports an active firewalld.
type firewalled struct{ host.Host }

func (f firewalled) Query(ctx context.Context, argv ...string) ([]byte, error) {
	out, err := f.Host.Query(ctx, argv...)
	if slices.Contains(argv, "ha-install-facts") {
		out = append([]byte("firewall=firewalld\n"), out...)
	}
	return out, err
}

func TestDataPathSaysEarlyWhatItWaitsForAndWhy(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		w.API.React = func(_, _, _, _ string) {} // no pod starts
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, dir, func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
			h, err := w.Dial(ctx, c, ih, dir)
			return firewalled{h}, err
		})
		defer s.Close()
		client, err := s.AnyAPI(ctx)
		if err == nil {
			err = client.Note(ctx, kube.NoteDataPath, "") // so that apply probes again
		}
		if err != nil {
			t.Fatal(err)
		}
		var events []phase.Event
		err = apply.Workflow(apply.Options{}).Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
			if e.Phase == "data-path" {
				events = append(events, e)
			}
		}})

		for want, limit := range map[string]time.Duration{"no pod on cp-1, cp-2, cp-3, w-1": 5 * time.Second, "likely cause: w-1: firewalld is active": 30 * time.Second} {
			if !slices.ContainsFunc(events, func(e phase.Event) bool {
				return strings.Contains(e.Message, want) && e.Time.Sub(events[0].Time) <= limit
			}) {
				t.Errorf("did not say %q within %s; apply: %v", want, limit, err)
			}
		}
	})
}
