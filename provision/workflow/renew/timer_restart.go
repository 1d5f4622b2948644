package renew

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube/reach"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// restartNeed judges the certificate that an API server of that age has made for itself. Only a restart renews it.
func restartNeed(age time.Duration) need {
	switch left := certs.LoopbackLifetime - age; {
	case left <= templates.MarginsFor(certs.LoopbackLifetime).Urgent:
		return urgent
	case left <= certs.LoopbackLifetime/3:
		return due
	}
	return notNeeded
}

func (r *ownRenewal) restartNeed(ctx context.Context) (need, error) {
	pods, err := staticpod.Read(ctx, r.On(r.self.Name), r.self)
	return restartNeed(pods.Age(certs.APIServer)), err
}

// restartIfOld restarts this master's API server gracefully, before its own certificate expires. Even an urgent restart
// takes the turn, because the API servers of a cluster are all of one age.
func (t Timer) restartIfOld(ctx context.Context, r *ownRenewal, run *phase.Runner) (string, error) {
	n, err := r.restartNeed(ctx)
	if err != nil {
		return "", err
	}
	// The restart of an only API server is an outage, so it waits for an upgrade to do that, for as long as it can.
	if n < due || n == due && etcddata.Verdict(ctx, r.Session).Voters == 1 {
		return "nothing is due", nil
	}
	if err := t.requireTime(ctx, r, n); err != nil {
		return "", err
	}
	working, end, err := t.TakeTurn(ctx, t.master())
	if err != nil {
		return "", err
	}
	defer end()
	all := r.findMasters(working)
	defer all.close()
	if err := all.mayRestart(working, n); err != nil {
		return "", fmt.Errorf("a restart of the API server is due: %w", err)
	}
	if err := underLock(r.restartAPIServer()).Run(working, r.Session, nil, run); err != nil {
		return "", err
	}
	phase.Pause(working, readmission)
	return "restarted the API server, which has renewed its internal certificate", nil
}

// mayRestart accepts an outage of the API only for an urgent restart.
func (m *masters) mayRestart(ctx context.Context, n need) error {
	if err := m.requireComeback(ctx); err != nil {
		return err
	}
	if n == urgent { // only the kubelet would start it again
		ctx, cancel := context.WithTimeout(ctx, gateBudget)
		defer cancel()
		return gate.KubeletHealthy(m.Session, m.self).Run(ctx)
	}
	if err := m.requireNothingUnfinished(ctx); err != nil {
		return err
	}
	return m.requireAPIServers(ctx)
}

// requireComeback keeps the timers from ending one API server after the other, with nobody watching.
func (m *masters) requireComeback(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gateBudget)
	defer cancel()
	return comeback.Check(m.Session, m.self, reach.NeededAtStart...).Run(ctx)
}

// restartAPIServer needs no undo, wherever it is killed: the kubelet starts a new API server.
func (r *ownRenewal) restartAPIServer() phase.Phase {
	isNew := phase.Check{Name: "a new API server on " + r.self.Name, Run: func(ctx context.Context) error {
		n, err := r.restartNeed(ctx)
		if err == nil && n != notNeeded {
			return errors.New("the old one still runs")
		}
		return err
	}}
	return phase.Phase{
		Name: "restart-apiserver", Host: r.self.Name,
		Do:   func(ctx context.Context) error { return controlplane.ShutDownAPIServer(ctx, r.On(r.self.Name), r.self) },
		Gate: []phase.Check{isNew, gate.ComponentsHealthy(r.Session, r.self)}, GateTimeout: timing.RestartTimeout,
	}
}
