package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/haproxy"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
)

const (
	// drainExpiry is when a balancer cancels a drain by itself. It outlasts a restart and its
	// gate. Early expiry is harmless, because health checks still apply.
	drainExpiry = restartGate + 5*time.Minute
	// leaveBudget limits the wait for the other masters to be up on all balancers. It covers
	// two health checks of a server that just came back, plus a margin.
	leaveBudget = 30 * time.Second
	moveBudget  = 10 * time.Second
	// steadyFor is how many consecutive readiness checks a restarted API server must pass.
	steadyFor = 2
)

// leave prepares a master for a restart of its API server or etcd that clients do not
// notice. It moves etcd leadership away and drains the master on every balancer. It fails
// unless all other masters are up on all balancers. Existing connections stay until the
// API server's graceful shutdown. The "readmit" phase ends the drain.
func (s *Site) leave(ctx context.Context, ih inventory.Host) error {
	if err := s.handOn(ctx, ih); err != nil {
		return err
	}
	return s.leaveBalancers(ctx, ih)
}

// leaveBalancers drains a master on every balancer, once all other masters are up there.
// Masters named in lost need not be up.
func (s *Site) leaveBalancers(ctx context.Context, ih inventory.Host, lost ...string) error {
	waiting, cancel := context.WithTimeout(ctx, leaveBudget)
	defer cancel()
	var last error
	err := phase.Wait(waiting, phase.Check{Name: "the balancers to have all other masters", Run: func(ctx context.Context) error {
		views, err := s.askBalancers(ctx)
		for at, v := range views {
			views[at] = v.Without(lost...)
		}
		if err == nil {
			err = haproxy.MayDrain(views, ih.Name)
		}
		if err == nil || last == nil || ctx.Err() == nil { // keep the real cause if the deadline cut this attempt short
			last = err
		}
		return last
	}})
	if err != nil {
		return fmt.Errorf("did not drain %s: %w\nrun: ha-install status INVENTORY shows what each balancer sees; bring back what is down there, and run the same command again", ih.Name, err)
	}
	return s.onAll(ctx, s.Cluster.Balancers(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return apiServers.Drain(ctx, h, ih.Name, drainExpiry)
	})
}

// enable ends a master's drain on all balancers. Traffic returns once health checks pass.
func (s *Site) enable(ctx context.Context, ih inventory.Host) error {
	return s.onAll(ctx, s.Cluster.Balancers(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return apiServers.Enable(ctx, h, ih.Name)
	})
}

// askBalancers returns HAProxy's view of the API server backend, by balancer name.
func (s *Site) askBalancers(ctx context.Context) (map[string]haproxy.View, error) {
	var mu sync.Mutex
	views := map[string]haproxy.View{}
	err := s.onAll(ctx, s.Cluster.Balancers(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		v, err := apiServers.Look(ctx, h)
		if err == nil {
			mu.Lock()
			views[ih.Name] = v
			mu.Unlock()
		}
		return err
	})
	return views, err
}

// keptOut returns the masters that are administratively out of rotation on any balancer.
func (s *Site) keptOut(ctx context.Context, masters []inventory.Host) ([]inventory.Host, error) {
	views, err := s.askBalancers(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(masters), func(ih inventory.Host) bool {
		for _, v := range views {
			if server, _ := v.Server(ih.Name); server.Out() {
				return false
			}
		}
		return true
	}), nil
}

// readmit returns a master to the balancers once its API server, queried directly, stays ready.
func (a *apply) readmit(ih inventory.Host) phase.Phase {
	p := a.readmitting([]inventory.Host{ih})
	p.Host = ih.Name
	p.Gate, p.GateTimeout = []phase.Check{a.served(ih)}, restartGate
	p.After = []string{"init", "balancer", "join", "readmit", "harden-etcd", "upgrade", "renew", "defragment"} // a balancer that is not installed yet has no drains
	p.Foresee = func(_ context.Context, pending []string) (phase.State, []phase.Change, error) {
		leaves := slices.ContainsFunc(pending, func(id string) bool {
			return id == ih.Name+": harden-etcd" || id == ih.Name+": upgrade" || id == ih.Name+": renew" || id == ih.Name+": defragment"
		})
		if a.established && leaves && len(a.Cluster.Balancers()) > 0 {
			return phase.ToChange, []phase.Change{a.readmission(ih)}, nil
		}
		return phase.AlreadyDone, nil, nil
	}
	return p
}

// readmitAll returns to the balancers every master that an interrupted run left drained.
func (a *apply) readmitAll() phase.Phase {
	p := a.readmitting(a.Cluster.ControlPlanes())
	p.After = []string{"balancer", "join"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) {
		return phase.AlreadyDone, nil, nil
	}
	return p
}

func (a *apply) readmitting(masters []inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "readmit",
		Done: func(ctx context.Context) (bool, error) {
			out, err := a.keptOut(ctx, masters)
			return len(out) == 0, err
		},
		Do: func(ctx context.Context) error {
			out, err := a.keptOut(ctx, masters)
			if err != nil {
				return err
			}
			for _, ih := range out {
				if err := a.awaitSteady(ctx, ih); err != nil {
					return err
				}
				if err := a.enable(ctx, ih); err != nil {
					return err
				}
			}
			return nil
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			out, err := a.keptOut(ctx, masters)
			var changes []phase.Change
			for _, ih := range out {
				changes = append(changes, a.readmission(ih))
			}
			return changes, err
		},
	}
}

// balancerNames returns the balancers' names, separated by commas.
func (a *apply) balancerNames() string {
	return strings.Join(namesOf(a.Cluster.Balancers()), ", ")
}

func (a *apply) readmission(ih inventory.Host) phase.Change {
	return phase.Change{Kind: changeRun, Name: "HAProxy of " + a.balancerNames(), Text: "sends clients to " + ih.Name + " again, when its API server is ready"}
}

// awaitSteady waits for a master's API server to be ready several times in a row, because
// readiness can flap after a start.
func (s *Site) awaitSteady(ctx context.Context, ih inventory.Host) error {
	ctx, cancel := context.WithTimeout(ctx, restartGate)
	defer cancel()
	ready, times := s.apiReady(ih), 0
	return phase.Wait(ctx, phase.Check{Name: ready.Name, Run: func(ctx context.Context) error {
		if err := ready.Run(ctx); err != nil {
			times = 0
			return err
		}
		if times++; times < steadyFor {
			return errors.New("it has only just become ready")
		}
		return nil
	}})
}

// served checks that the master is up on every balancer.
func (s *Site) served(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the balancers to serve " + ih.Name, Run: func(ctx context.Context) error {
		views, err := s.askBalancers(ctx)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(views)) {
			if server, _ := views[name].Server(ih.Name); server.State != haproxy.Up {
				return fmt.Errorf("on %s it is %s", name, server)
			}
		}
		return nil
	}}
}

// explainDrain is the plan's line for a drained master, or none without balancers of ours.
func (a *apply) explainDrain(ih inventory.Host) []phase.Change {
	if len(a.Cluster.Balancers()) == 0 {
		return nil
	}
	return []phase.Change{{Kind: changeRun, Name: "HAProxy of " + a.balancerNames(), Text: "sends nobody new to " + ih.Name + " until it is ready again"}}
}
