package balancer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// APIServerBackend is the HAProxy backend of the API servers, the same on every balancer.
var APIServerBackend = haproxy.Backend{Socket: templates.HAProxySocket, Name: templates.HAProxyBackend}

const (
	// otherBackendsTimeout limits the wait for the other masters to be up on all balancers.
	// It covers two health checks of a server that just came back, plus a margin.
	otherBackendsTimeout = 30 * time.Second
	// stableReadyChecks is how many consecutive readiness checks a restarted API server must pass.
	stableReadyChecks = 2
)

// Drain drains a master on every balancer, once all other masters are up there.
// Masters named in lost need not be up. Local balancers are not drained: the API server's
// shutdown delay gives them time to see that it stops.
func Drain(ctx context.Context, s *session.Session, ih inventory.Host, lost ...string) error {
	waiting, cancel := timing.WithTimeout(ctx, otherBackendsTimeout, timing.SurveyTrips)
	defer cancel()
	var last error
	err := phase.Wait(waiting, phase.Check{Name: "the balancers to have all other masters", Run: func(ctx context.Context) error {
		views, err := backendViews(ctx, s)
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
	former := formerViews(ctx, s)
	maps.DeleteFunc(former, func(at string, v haproxy.View) bool {
		return haproxy.MayDrain(map[string]haproxy.View{at: v.Without(lost...)}, ih.Name) != nil
	})
	return s.Each(ctx, balancersOf(s.Cluster, ih, former), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return APIServerBackend.Drain(ctx, h, ih.Name, timing.DrainExpiry)
	})
}

// Enable ends a master's drain on all balancers. Traffic returns once health checks pass.
func Enable(ctx context.Context, s *session.Session, ih inventory.Host) error {
	return s.Each(ctx, balancersOf(s.Cluster, ih, formerViews(ctx, s)), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		err := APIServerBackend.Enable(ctx, h, ih.Name)
		if err != nil && lacks(ctx, h, ih) { // an interrupted remove took it out of this list
			return nil
		}
		return err
	})
}

// lacks reports whether a balancer answers, and does not know a master.
func lacks(ctx context.Context, h host.Host, master inventory.Host) bool {
	view, err := APIServerBackend.ReadState(ctx, h)
	_, known := view.Server(master.Name)
	return err == nil && !known
}

// balancersOf returns the cluster's balancers, and those of the former ones that know a master.
func balancersOf(c *inventory.Cluster, master inventory.Host, former map[string]haproxy.View) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool {
		_, known := former[ih.Name].Server(master.Name)
		return !known && !c.Balances(ih)
	})
}

// backendViews returns HAProxy's view of the API server backend, by balancer name.
func backendViews(ctx context.Context, s *session.Session) (map[string]haproxy.View, error) {
	return session.Gather(ctx, s, watched(s.Cluster), func(ctx context.Context, _ inventory.Host, h host.Host) (haproxy.View, error) {
		return APIServerBackend.ReadState(ctx, h)
	})
}

// drainedMasters returns the masters that are administratively out of rotation on any balancer.
func drainedMasters(ctx context.Context, s *session.Session, masters []inventory.Host) ([]inventory.Host, error) {
	views := formerViews(ctx, s)
	if !s.Cluster.BalancesLocally() { // those are never drained
		current, err := backendViews(ctx, s)
		if err != nil {
			return nil, err
		}
		maps.Copy(views, current)
	}
	return slices.DeleteFunc(s.Remaining(masters), func(ih inventory.Host) bool {
		for _, v := range views {
			if server, _ := v.Server(ih.Name); server.AdminDisabled() {
				return false
			}
		}
		return true
	}), nil
}

// ReadmitAfter returns a master to the balancers once its API server, queried directly, stays
// ready. draining names the earlier phases that drain it.
func ReadmitAfter(k *node.Kit, ih inventory.Host, draining ...string) phase.Phase {
	p := ReadmitMasters(k.Session, []inventory.Host{ih})
	p.Host = ih.Name
	p.Gate, p.GateTimeout = []phase.Check{BackendUp(k.Session, ih)}, timing.RestartTimeout
	p.After = append([]string{"init", "balancer", "join", "readmit"}, draining...) // a balancer that is not installed yet has no drains
	p.Foresee = func(_ context.Context, pending []string) (phase.State, []phase.Change, error) {
		leaves := slices.ContainsFunc(draining, func(name string) bool {
			return slices.Contains(pending, phase.Phase{Name: name, Host: ih.Name}.ID())
		})
		if k.Established && leaves && k.Outage() == nil && balancerNames(k.Session) != "" {
			return phase.ToChange, []phase.Change{explainReadmit(k.Session, ih)}, nil
		}
		return phase.AlreadyDone, nil, nil
	}
	return p
}

// ReadmitAll returns to the balancers every master that an interrupted run left drained.
func ReadmitAll(s *session.Session) phase.Phase {
	p := ReadmitMasters(s, s.Cluster.ControlPlanes())
	p.After = []string{"balancer", "join"}
	p.Foresee = phase.Foresees(phase.AlreadyDone)
	return p
}

// ReadmitMasters ends the drain of each given master once its API server stays ready.
func ReadmitMasters(s *session.Session, masters []inventory.Host) phase.Phase {
	return phase.Over(phase.Phase{Name: "readmit"}, phase.Items[inventory.Host]{
		Due: func(ctx context.Context) ([]inventory.Host, error) { return drainedMasters(ctx, s, masters) },
		Do: func(ctx context.Context, out []inventory.Host) error {
			for _, ih := range out {
				if err := awaitStableAPIServer(ctx, s, ih); err != nil {
					return err
				}
				if err := Enable(ctx, s, ih); err != nil {
					return err
				}
			}
			return nil
		},
		Explain: func(ih inventory.Host) phase.Change { return explainReadmit(s, ih) },
	})
}

// balancerNames returns the balancers' names, separated by commas.
func balancerNames(s *session.Session) string {
	return strings.Join(inventory.HostNames(slices.Concat(s.Cluster.Balancers(), formerVIPHosts(s.Cluster))), ", ")
}

func explainReadmit(s *session.Session, ih inventory.Host) phase.Change {
	return phase.Change{
		Kind: phase.ChangeRun, Name: "HAProxy of " + balancerNames(s),
		Text: "sends clients to " + ih.Name + " again, when its API server is ready",
	}
}

// awaitStableAPIServer waits for a master's API server to be ready several times in a row, because
// readiness can flap after a start.
func awaitStableAPIServer(ctx context.Context, s *session.Session, ih inventory.Host) error {
	ctx, cancel := phase.WithStallTimeout(ctx, timing.RestartTimeout, 0)
	defer cancel()
	ready, times := gate.UnlessCrashing(s, ih, time.Time{}, gate.APIReady(s, ih)), 0
	return phase.Wait(ctx, phase.Check{Name: ready.Name, Run: func(ctx context.Context) error {
		if err := ready.Run(ctx); err != nil {
			times = 0
			return err
		}
		if times++; times < stableReadyChecks {
			return errors.New("it has only just become ready")
		}
		return nil
	}})
}

// viewsOf is backendViews without the local balancers of other masters that do not run. They send no
// client anywhere, so a repair that brings a master back need not wait for them.
func viewsOf(ctx context.Context, s *session.Session, master inventory.Host) (map[string]haproxy.View, error) {
	views, err := backendViews(ctx, s)
	if err == nil || !s.Cluster.BalancesLocally() {
		return views, err
	}
	silent := slices.DeleteFunc(watched(s.Cluster), func(ih inventory.Host) bool { _, answers := views[ih.Name]; return answers })
	needed, unread := s.Where(ctx, silent, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		if ih.Name == master.Name {
			return true, nil
		}
		return system.UnitActive(ctx, h, "haproxy")
	})
	if len(needed) > 0 || unread != nil {
		return nil, err
	}
	return views, nil
}

// BackendUp checks that the master is up on every balancer.
func BackendUp(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the balancers to serve " + ih.Name, Run: func(ctx context.Context) error {
		views, err := viewsOf(ctx, s, ih)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(views)) {
			server, known := views[name].Server(ih.Name)
			if !known {
				return fmt.Errorf("%s does not know it; `ha-install apply INVENTORY` adds it", name)
			}
			if server.State != haproxy.Up {
				return fmt.Errorf("on %s it is %s", name, server)
			}
		}
		return nil
	}}
}

// ExplainDrain is the plan's line for a drained master, or none without balancers of ours. An only master
// is not drained, so its lines say what stops.
func ExplainDrain(s *session.Session, ih inventory.Host) []phase.Change {
	if outage := s.Outage(); outage != nil {
		return append(slices.Clone(outage.Backup), phase.Change{
			Kind: phase.ChangeRestart, Name: "the API",
			Text: "IS DOWN until " + ih.Name + " is back; meanwhile kubectl fails, and no pod is scheduled or replaced",
		})
	}
	if balancerNames(s) == "" {
		return nil
	}
	return []phase.Change{{
		Kind: phase.ChangeRun, Name: "HAProxy of " + balancerNames(s),
		Text: "sends nobody new to " + ih.Name + " until it is ready again",
	}}
}

// ReenableIfReady re-enables a master in the balancers after a failed upgrade, if its API
// server is ready.
func ReenableIfReady(ctx context.Context, s *session.Session, ih inventory.Host) error {
	if gate.APIReady(s, ih).Run(ctx) != nil {
		phase.Tell(ctx, ih.Name+": its API server is not ready; the balancers send it no clients until the next run")
		return nil
	}
	return Enable(ctx, s, ih)
}
