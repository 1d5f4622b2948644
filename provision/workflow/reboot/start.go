package reboot

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/templates/timing"
)

// Start follows a Shutdown, once the hosts have power. It lifts the cordons together, when the Nodes that can
// work do. It finishes without the other hosts, as long as most masters are sound, and names them in its error.
func Start(o ShutdownOptions) session.Workflow {
	anyHost := func(inventory.Host) bool { return true }
	return session.Workflow{Verb: "start", CanSpare: anyHost, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		leaveOut(s, o.Without)
		c := &startup{wholeCluster: openCluster(s, o), clocks: clocks{Session: s}}
		preview := func(context.Context) ([]phase.Stage, error) { return append(c.resume(), c.awaitPods()), nil }
		return session.Job{Begin: c.survey, Stages: c.wake, Then: c.finish, Preview: preview}, c.requireHosts()
	}}
}

// leaveOut goes on without the named hosts, and without those that do not answer. A master that answers stays
// in if quorum needs it.
func leaveOut(s *session.Session, named []string) {
	for _, name := range named {
		if s.Down()[name] != nil {
			s.GoOnWithout(name, session.ErrLeftOutByName.Error())
		}
	}
	s.LeaveOut(s.Down()) // if they are too many, requireHosts names them
	for _, name := range named {
		s.LeaveOut(map[string]error{name: session.ErrLeftOutByName})
	}
}

// startup is one run of Start.
type startup struct {
	*wholeCluster
	clocks clocks
}

// wake starts the kubelets that an interrupted shutdown has stopped.
func (c *startup) wake() []phase.Stage {
	return []phase.Stage{
		phase.One(c.clocks.phase()),
		phase.InParallel(c.Cluster.Nodes(), func(ih inventory.Host) phase.Phase { return hold.Release(c.Session, ih, hold.Kubelet) }),
	}
}

func (c *startup) finish(ctx context.Context, run *phase.Runner) error {
	if err := c.renewExpired(ctx, run); err != nil {
		return err
	}
	if err := run.Run(ctx, c.resume()); err != nil {
		return err
	}
	return run.Run(ctx, []phase.Stage{c.awaitPods()})
}

// backdating is how long before its signing a certificate is valid.
const backdating = 5 * time.Minute

// renewExpired judges and signs by this machine's clock, so it must be close to that of the hosts.
func (c *startup) renewExpired(ctx context.Context, run *phase.Runner) error {
	if c.clocks.ahead.Abs() >= backdating {
		run.Notify("warning: did not look for expired certificates; set the clocks, and run ha-install certs check INVENTORY")
		return nil
	}
	return renew.Expired(ctx, c.Session, run)
}

// resume lifts the cordons beside the hosts' proofs, so that no host keeps the pods from all others.
func (c *startup) resume() []phase.Stage {
	arrived := &arrivals{Session: c.Session, proven: map[string]bool{}}
	const limit = timing.RestartTimeout + time.Minute // the masters, which all others need, get RestartTimeout
	nodes := phase.InParallel(slices.Concat(c.Cluster.ControlPlanes(), c.Cluster.Workers()), func(ih inventory.Host) phase.Phase {
		p := proveNode(c.Session, ih)
		if !isMaster(ih) {
			p.GateTimeout = limit
		}
		return arrived.follow(p)
	})
	balancers := phase.InParallel(inventory.DedicatedBalancers(c.Cluster.Balancers()), func(ih inventory.Host) phase.Phase {
		return gate.UnlessSick(c.Session, ih, phase.Phase{Name: "prove", Host: ih.Name, Gate: []phase.Check{gate.UnitActive(c.Session, ih, "haproxy")}})
	})
	await := phase.Phase{Name: "nodes", Gate: []phase.Check{arrived.enough()}, GateTimeout: timing.RestartTimeout}
	return []phase.Stage{phase.Together(balancers, nodes, phase.Chain(await, c.drainer.UncordonAll(), c.recordStart()))}
}

// awaitPods does not wait for workloads that may need a host which has failed.
func (c *startup) awaitPods() phase.Stage {
	return phase.Chain(append([]phase.Phase{verifyPods(c.Session, inventory.Host{})}, when(len(c.SickHosts()) == 0, c.drainer.AwaitAll())...)...)
}

// recordStart ends the record of the shutdown, also for the masters that are away.
func (c *startup) recordStart() phase.Phase {
	return phase.Phase{
		Name: "record", Explain: explain(phase.ChangeClean, state.ShutdownRecord.Path, "is removed"),
		Done: func(context.Context) (bool, error) { return !c.Admission().Has(gatekeeper.Shutdown), nil },
		Do: func(ctx context.Context) error {
			return c.EachOrLeaveOut(ctx, c.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
				written := state.StartRecord.Write(ctx, h, c.Admission().LastShutdown)
				return errors.Join(written, state.ShutdownRecord.Remove(ctx, h)) // a full disk allows that
			})
		},
	}
}

// AwaitHosts returns when all hosts take a login, or after o.Timeout. It does not wait for a host that is out of
// service, or shows a wrong key. Start reports those that are missing.
func AwaitHosts(ctx context.Context, c *inventory.Cluster, baseDir string, dial session.Dial, o ShutdownOptions, tell func(string)) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	settled, said := slices.Clone(o.Without), ""
	var record state.Maintenance
	for round := 0; ; round++ {
		missing := *c
		missing.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool {
			return slices.Contains(settled, ih.Name) || slices.ContainsFunc(record.Hosts, func(a state.Absence) bool { return a.Host == ih.Name })
		})
		names := strings.Join(inventory.HostNames(missing.Spec.Hosts), ", ")
		if names == "" {
			return
		}
		if round > 0 {
			if names != said {
				tell("waiting for " + names + " to boot; to start without a host, add --leave-out")
			}
			if said = names; !phase.Pause(ctx, time.Second) {
				return
			}
		}
		s := session.Connect(ctx, &missing, baseDir, dial)
		settled = append(settled, hostsUp(ctx, s, &record)...)
		_ = s.Close() // it has only read
	}
}

// hostsUp does not count a host that is about to power off.
func hostsUp(ctx context.Context, s *session.Session, record *state.Maintenance) (names []string) {
	leaving, _ := session.Gather(ctx, s, s.Cluster.Spec.Hosts, system.Has(ImminentFile)) // the others are asked again
	for _, ih := range s.Cluster.Spec.Hosts {
		if leaves, answers := leaving[ih.Name]; answers && !leaves || errors.As(s.Down()[ih.Name], new(*host.HostKeyError)) {
			names = append(names, ih.Name)
		}
	}
	own, _ := session.ReadLatest(ctx, s, s.Connected(s.Cluster.ControlPlanes()), state.MaintenanceRecord) // the others stand in
	*record = *state.MaintenanceRecord.Later(record, own)
	return names
}
