package session

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// awaitEarlierSteps waits for the steps that a killed run left running on the hosts. Call it
// before any probe or decision: a running kubeadm reset would delete new files.
func (s *Session) awaitEarlierSteps(ctx context.Context, run *phase.Runner) error {
	running, err := s.runningSteps(phase.Reusing(ctx))
	if err != nil || len(running) == 0 {
		return err
	}
	var hosts []inventory.Host
	for _, ih := range s.Cluster.Spec.Hosts {
		if len(running[ih.Name]) > 0 {
			hosts = append(hosts, ih)
		}
	}
	return run.Run(ctx, []phase.Stage{phase.InParallel(hosts, func(ih inventory.Host) phase.Phase {
		return phase.Phase{
			Name: "earlier-steps", Host: ih.Name,
			Do: func(ctx context.Context) error {
				phase.Tell(ctx, ih.Name+": waiting for steps of an earlier run")
				return kubehost.AwaitSteps(ctx, s.On(ih.Name), running[ih.Name], phase.Sayer(ctx))
			},
		}
	})})
}

// runningSteps returns the IDs of running steps, by host.
func (s *Session) runningSteps(ctx context.Context) (map[string][]string, error) {
	running, err := GatherOrLeaveOut(ctx, s, s.Cluster.Spec.Hosts, func(ctx context.Context, _ inventory.Host, h host.Host) ([]string, error) {
		return kubehost.RunningSteps(ctx, h)
	})
	maps.DeleteFunc(running, func(_ string, ids []string) bool { return len(ids) == 0 })
	return running, err
}

// stepPoll is the polling interval of AwaitSteps.
const stepPoll = time.Second

// AwaitSteps waits, read-only, for the steps of an earlier run: a plan needs a stable
// state. It lists them once through tell. It leaves reporting unreachable hosts to the
// plan.
func AwaitSteps(ctx context.Context, s *Session, tell func(string)) error {
	if s.RequireAll() != nil {
		return nil
	}
	told := false
	for {
		running, err := s.runningSteps(ctx)
		if err != nil || len(running) == 0 {
			return err
		}
		if !told {
			told = true
			for _, name := range slices.Sorted(maps.Keys(running)) {
				tell(name + ": waiting for steps of an earlier run: " + strings.Join(running[name], ", "))
			}
		}
		if timing.Sleep(ctx, stepPoll) != nil {
			return ctx.Err()
		}
	}
}
