package spare

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// lookEvery is how long a step of the whole cluster takes before it asks the hosts. Most end sooner.
	lookEvery = 15 * time.Second
	// verdictTimeout is more than gate.UnlessSick needs to give up on a host.
	verdictTimeout = 90 * time.Second
	// nodePatience is how long a worker whose daemons run may take to be ready.
	nodePatience = timing.RestartTimeout
)

// Watching returns a step of the whole cluster that leaves out the hosts which fall sick meanwhile, and then
// starts over. The step must be safe to repeat, and earlier steps must have started every host's daemons.
func Watching(s *session.Session, p phase.Phase) phase.Phase {
	if done := p.Done; done != nil {
		p.Done = func(ctx context.Context) (is bool, err error) {
			err = watch(ctx, s, func(ctx context.Context) (err error) {
				is, err = done(ctx)
				return err
			})
			return is, err
		}
	}
	if do := p.Do; do != nil {
		p.Do = func(ctx context.Context) error { return watch(ctx, s, do) }
	}
	if checks := p.Gate; len(checks) > 0 {
		p = WatchingGate(s, p, func() []phase.Check { return checks })
	}
	return p
}

// WatchingGate gives a step such a gate. checks is asked again after each host that is left out.
func WatchingGate(s *session.Session, p phase.Phase, checks func() []phase.Check) phase.Phase {
	if p.GateTimeout >= nodePatience { // the others need time after that
		p.GateTimeout += verdictTimeout
	}
	p.Gate = []phase.Check{{Name: p.Name, Run: func(ctx context.Context) error {
		return phase.Final(watch(ctx, s, func(ctx context.Context) error {
			for _, c := range checks() {
				if err := phase.Wait(ctx, c); err != nil {
					return err
				}
			}
			return nil
		}))
	}}}
	return p
}

func watch(ctx context.Context, s *session.Session, work func(context.Context) error) error {
	began := time.Now()
	for {
		before := len(s.LeftOut())
		fewer := func() bool { return len(s.LeftOut()) > before }
		running, stop := context.WithCancel(ctx)
		var looking sync.WaitGroup
		looking.Go(func() {
			for !fewer() && phase.Pause(running, s.ScaleTimeout(lookEvery)) {
				leaveOutSick(running, s)
				if time.Since(began) >= nodePatience {
					leaveOutUnready(running, s)
				}
			}
			stop()
		})
		err := work(running)
		stop()
		looking.Wait()
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !fewer() {
			leaveOutSick(ctx, s)
		}
		if !fewer() {
			return err
		}
	}
}

// leaveOutSick asks host by host, so that one which the repair needs does not keep the others in.
func leaveOutSick(ctx context.Context, s *session.Session) {
	parallel.Range(s.Connected(s.Cluster.Spec.Hosts), func(_ int, ih inventory.Host) {
		// A host that cannot be spared fails the step by itself.
		_ = s.EachOrLeaveOut(ctx, []inventory.Host{ih}, func(ctx context.Context, ih inventory.Host, _ host.Host) error {
			ctx, cancel := timing.WithTimeout(ctx, verdictTimeout, timing.SurveyTrips)
			defer cancel()
			p := gate.UnlessSick(s, ih, phase.Phase{Gate: []phase.Check{daemonsRun(s, ih)}})
			return phase.Wait(ctx, p.Gate[0])
		})
	})
}

func daemonsRun(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the daemons of " + ih.Name, Every: time.Second, Run: func(ctx context.Context) error {
		findings, err := diagnose.Read(ctx, s.On(ih.Name), ownDaemons(s.Cluster, ih)...)
		if i := slices.IndexFunc(findings, func(f diagnose.Finding) bool { return !f.Running }); i >= 0 {
			return errors.New(describe(findings[i]))
		}
		return err
	}}
}

// leaveOutUnready is for the workers whose cause is not known. Without an API, none is to blame.
func leaveOutUnready(ctx context.Context, s *session.Session) {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return
	}
	_ = s.EachOrLeaveOut(ctx, s.Cluster.Workers(), func(ctx context.Context, ih inventory.Host, _ host.Host) error { // as in leaveOutSick
		return cmp.Or(gate.NodeReady(s, ih).Run(ctx), hasNetwork(ctx, s.Cluster, client, ih))
	})
}

func hasNetwork(ctx context.Context, c *inventory.Cluster, client *kube.Client, ih inventory.Host) error {
	if !c.Spec.Network.CNI.Managed() {
		return nil
	}
	return netplugin.Of(c).SetUp(ctx, client, []string{ih.Name})
}
