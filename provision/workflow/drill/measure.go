package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// minFaultDuration is the minimum duration of a failure, so that slow health checks see it twice.
	minFaultDuration = 15 * time.Second
	// failoverTimeout limits the wait for a failover.
	failoverTimeout = 60 * time.Second
	// repairBudget limits a repair, which ignores interrupts.
	repairBudget = 90 * time.Second
	// powerBudget allows for a host to boot.
	powerBudget = 10 * time.Minute
)

// runScenario injects one failure, observes it, and repairs it. It never returns before the
// repair has succeeded or failed.
func (d *drillRun) runScenario(ctx context.Context, sc Scenario) error {
	r := Result{Scenario: sc.Name, Fails: sc.Fails, Mitigates: sc.Mitigates}
	facts, err := d.facts(ctx)
	if err != nil {
		return err
	}
	target, hit := sc.aim(d.Cluster, facts)
	if target.LeftOut != "" {
		r.Verdict, r.Reasons = LeftOut, []string{target.LeftOut}
		d.addResult(ctx, r)
		return nil
	}
	if r.Host, r.Why = target.Host, target.Why; sc.zone != "" {
		r.Hosts = inventory.HostNames(hit)
	}
	if victim, _ := d.Cluster.HostByName(target.Host); target.Votes {
		op := gate.MemberRestart(victim)
		if _, err := gate.Allow(ctx, d.Session, op, quorum.Want{}, etcd.PreGateBudget); err != nil {
			return err
		}
	}
	config, via, err := d.endpointConfig(ctx, hit)
	if err != nil {
		return err
	}
	phase.Say(ctx, fmt.Sprintf("%s: %s; %s; clients reach the endpoint from %s", target.Host, sc.Fails, target.Why, via))
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	urls, err := d.watchURLs(ctx)
	if err != nil {
		return fmt.Errorf("before injecting the failure: %w", err)
	}
	names, err := d.startLookups(ctx, hit)
	if err != nil {
		return fmt.Errorf("before injecting the failure: %w", err)
	}
	load, err := d.startWorkload(ctx, hit)
	if err == nil && sc.worker {
		err = load.startOnVictim(ctx)
	}
	if err != nil {
		return fmt.Errorf("before injecting the failure: %w", err)
	}
	c, err := d.startClients(ctx, config)
	if err != nil {
		return err
	}
	defer c.abandon()
	if err := c.await(ctx); err != nil {
		return fmt.Errorf("before injecting the failure: %w", err)
	}
	return d.measure(ctx, observedFault{sc, hit, target, facts.Leaders, c, load, names, urls}, r)
}

// observedFault is one injected failure and its observers.
type observedFault struct {
	scenario Scenario
	victims  victims
	target   Target
	leaders  map[string]string // before the failure
	clients  clients
	load     *workload // nil when no pods are watched
	lookups  lookups
	urls     []*URLWatch
}

// measure injects the failure, repairs it, and records what the observers saw.
func (d *drillRun) measure(ctx context.Context, s observedFault, r Result) error {
	r.Failed = time.Now().UTC()
	failed := time.Now()
	repair, err := d.injectAll(ctx, s.scenario, s.victims)
	if err != nil {
		return err
	}
	phase.Say(ctx, cmp.Or(s.scenario.zone, s.target.Host)+" has failed; measuring the effect")
	r.Takeovers, err = d.watch(ctx, s, failed)
	r.Down = units.Seconds(time.Since(failed))
	repaired := time.Now()
	if err = errors.Join(err, repair(ctx)); err != nil {
		return err
	}
	repairs := time.Now()
	waiting, cancel := context.WithTimeout(ctx, drillRecoveryTimeout)
	defer cancel()
	var stateful sync.WaitGroup
	if s.scenario.worker {
		stateful.Go(func() { s.load.measureStateful(waiting, failed) })
	}
	err = phase.Wait(waiting, d.clusterHealthy())
	r.Recovered = units.Seconds(time.Since(repairs))
	stateful.Wait()
	for _, w := range s.urls {
		r.URLs = append(r.URLs, w.End())
	}
	reports, reading := s.clients.reports(ctx)
	for _, report := range reports {
		r.Clients = append(r.Clients, clientResult(report, failed))
	}
	r.Moved = failoverTime(reports, failed, repaired)
	var ending error
	r.Lookups, ending = s.lookups.end(context.WithoutCancel(ctx))
	reading = errors.Join(reading, ending)
	if s.load != nil {
		r.Workload, ending = s.load.end(ctx)
		reading = errors.Join(reading, ending)
	}
	d.addResult(ctx, r)
	return errors.Join(err, reading)
}

// addResult compares a result with the thresholds and reports it.
func (d *drillRun) addResult(ctx context.Context, r Result) {
	if link := timing.LinkOf(ctx); link.Far() {
		r.Link = units.Seconds(link.Distance())
	}
	r = d.options.Thresholds.Judge(r)
	d.report.Scenarios = append(d.report.Scenarios, r)
	if d.options.Measured != nil {
		soFar := d.report
		soFar.Ended, soFar.Error = time.Now().UTC(), "the drill had not ended when this report was written"
		soFar.Conclude()
		d.options.Measured(soFar)
	}
	text := fmt.Sprintf("%s: %s", r.Scenario, r.Verdict)
	if len(r.Reasons) > 0 {
		text += ": " + strings.Join(r.Reasons, "; ")
	}
	phase.TellData(ctx, text, phase.Data{"drill": r})
}

// lostInjectionError means that an injected failure ended before the drill repaired it.
type lostInjectionError struct{ host string }

func (e *lostInjectionError) Error() string {
	return e.host + ": the failure had ended before it was repaired: the connection to the host was lost, or somebody else repaired it; nothing was measured"
}

// injectAll injects the failure on all victims at once. If that fails on one, it repairs the others.
func (d *drillRun) injectAll(ctx context.Context, sc Scenario, all victims) (repair func(context.Context) error, _ error) {
	onEach := func(do func(i int) error) error {
		errs := make([]error, len(all))
		parallel.Range(all, func(i int, _ inventory.Host) { errs[i] = do(i) })
		return errors.Join(errs...)
	}
	repairs := make([]func(context.Context) error, len(all))
	repair = func(ctx context.Context) error {
		return onEach(func(i int) error {
			if repairs[i] == nil {
				return nil
			}
			return repairs[i](ctx)
		})
	}
	if err := onEach(func(i int) (err error) { repairs[i], err = d.inject(ctx, sc, all[i], all); return err }); err != nil {
		return nil, errors.Join(err, repair(ctx))
	}
	return repair, nil
}

// inject injects the failure on victim. The returned repair runs even after an interrupt.
func (d *drillRun) inject(ctx context.Context, sc Scenario, victim inventory.Host, all victims) (repair func(context.Context) error, err error) {
	if sc.HostIsOff() && d.options.PowerOff != nil {
		return d.powerOff(ctx, victim)
	}
	h := d.On(victim.Name)
	if _, err := h.Run(ctx, host.Command{Argv: StartCommand(host.LockDir, sc.argumentsFor(d.Cluster, victim, d.injectionTarget(ctx, victim, all))...)}); err != nil {
		// The injection may have started even though the reply was lost.
		return nil, errors.Join(fmt.Errorf("could not inject %s: %w", sc.Name, err), ignoreLost(d.endInjection(ctx, h)))
	}
	return func(ctx context.Context) error { return d.endInjection(ctx, h) }, nil
}

// endInjection ends the injection on a host.
func (d *drillRun) endInjection(ctx context.Context, h host.Host) error {
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), repairBudget, timing.SurveyTrips)
	defer cancel()
	out, err := h.Run(ctx, host.Command{Argv: EndCommand()})
	if err != nil {
		return fmt.Errorf("repairing: %w\n  the host repairs itself within %s", err, MaxFaultDuration)
	}
	if strings.TrimSpace(string(out)) != Held {
		return &lostInjectionError{h.Name()}
	}
	return nil
}

func ignoreLost(err error) error {
	if errors.As(err, new(*lostInjectionError)) {
		return nil
	}
	return err
}

// powerOff runs the operator's power-off command and returns a function that powers on again.
func (d *drillRun) powerOff(ctx context.Context, victim inventory.Host) (func(context.Context) error, error) {
	on := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), powerBudget)
		defer cancel()
		return d.options.PowerOn(ctx, victim.Name)
	}
	if err := d.options.PowerOff(ctx, victim.Name); err != nil {
		return nil, errors.Join(err, on(ctx))
	}
	return on, nil
}

// watch waits, up to failoverTimeout, until the victim's leader roles have failed over, pods
// run again and the user's URLs answer. It fails only if ctx ends.
func (d *drillRun) watch(ctx context.Context, s observedFault, failed time.Time) ([]Takeover, error) {
	watching, enough := timing.WithTimeout(ctx, failoverTimeout, timing.SurveyTrips)
	defer enough()
	seen := make([]Takeover, len(s.target.Leads))
	var all sync.WaitGroup
	if s.load != nil {
		all.Go(func() { s.load.measureScheduling(watching, failed) })
	}
	if s.scenario.worker { // an eviction takes longer than failoverTimeout
		all.Go(func() { s.load.measureEviction(ctx, failed) })
	}
	for i, what := range s.target.Leads {
		seen[i] = Takeover{What: what, From: s.leaders[what]}
		all.Go(func() {
			if to := d.awaitNewLeader(watching, what, s.victims); to != "" {
				seen[i].To, seen[i].After = to, units.Seconds(time.Since(failed))
			}
		})
	}
	_ = timing.Sleep(watching, minFaultDuration)
	all.Wait()
	for _, w := range s.urls {
		w.awaitAnswer(watching)
	}
	return seen, ctx.Err()
}
