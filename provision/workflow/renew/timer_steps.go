package renew

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
)

var restartControllersScript = shell.Script(scripts, "renew/controllers.sh", shell.Values{"PROCESSES": kubehost.ProcessFunction})

const (
	// gateBudget bounds one look at a gate. The next run of the timer looks again.
	gateBudget = 15 * time.Second
	// proofBudget covers an API server that has missed the change of its file, and polls it a minute later.
	proofBudget = 2 * time.Minute
)

// mayBegin passes the gates. The turn has proven quorum already.
func (r *ownRenewal) mayBegin(ctx context.Context, p ownPlan) error {
	var checks []phase.Check
	if p.need == due {
		checks = append(checks, gate.ComponentsHealthy(r.Session, r.self), r.othersControl(p.restarts))
	}
	if p.need != urgent { // nothing else would start the controllers again
		checks = append(checks, gate.KubeletHealthy(r.Session, r.self))
	}
	ctx, cancel := context.WithTimeout(ctx, gateBudget)
	defer cancel()
	for _, c := range checks {
		if err := c.Run(ctx); err != nil {
			return fmt.Errorf("a renewal is due, and waits for %s: %w", c.Name, err)
		}
	}
	return nil
}

// othersControl requires that another master can take over from each controller. So a renewal after
// which the controllers do not start cannot spread to all masters.
func (r *ownRenewal) othersControl(controllers []string) phase.Check {
	return phase.Check{Name: "another master", Run: r.WithAPIOf(r.self, func(ctx context.Context, client *kube.Client) error {
		pods, err := client.StaticPods(ctx)
		if err != nil {
			return err
		}
		delete(pods, r.self.Name)
		return lacksStandby(slices.Collect(maps.Values(pods)), controllers)
	})}
}

// lacksStandby takes the states of the other masters' pods. A single master has no standby to wait for.
func lacksStandby(others []map[string]string, controllers []string) error {
	for _, name := range controllers {
		if len(others) > 0 && !slices.ContainsFunc(others, func(pods map[string]string) bool { return kube.PodReadyOrStarting(pods[name]) }) {
			return fmt.Errorf("%s runs on no other master", name)
		}
	}
	return nil
}

const timerVerb = "certs turn"

// workflow plans again under the lock, because an operator may have changed the files meanwhile.
func (r *ownRenewal) workflow(p *ownPlan) session.Workflow {
	return session.Workflow{Verb: timerVerb, Open: func(context.Context, *session.Session) (session.Job, error) {
		return session.Job{
			Begin:  func(ctx context.Context) (err error) { *p, err = r.plan(ctx); return err },
			Stages: func() []phase.Stage { return []phase.Stage{phase.One(r.renew(*p))} },
		}, nil
	}}
}

// renew needs no record of its progress: the next plan finds the old files and the old processes.
func (r *ownRenewal) renew(p ownPlan) phase.Phase {
	proofs := []phase.Check{r.filesInUse()}
	if p.need != urgent { // otherwise the cluster may be down
		proofs = append(proofs, gate.ComponentsHealthy(r.Session, r.self))
	}
	return phase.Phase{
		Name: "renew", Host: r.self.Name,
		Do: func(ctx context.Context) error {
			h := r.On(r.self.Name)
			_, err := host.UploadAll(ctx, h, p.files)
			r.ForgetClients(r.self.Name)
			if err == nil {
				r.loadKubeletClient(ctx)
			}
			if err == nil && p.kubelet != nil {
				err = installKubeletCertificate(ctx, h, p.kubelet, "try-restart")
			}
			if err == nil && len(p.restarts) > 0 {
				argv := append([]string{"sh", "-c", restartControllersScript, "sh", r.self.Name}, p.restarts...)
				err = kubehost.RunStep(ctx, h, "controllers-restart", phase.Sayer(ctx), argv...)
			}
			return err
		},
		Gate: proofs, GateTimeout: proofBudget,
	}
}

// loadKubeletClient spends the one call of a kubelet that fails after a renewal, so that it is not a user's kubectl logs.
// If that does not work, the API server loads the certificate by itself within five minutes.
func (r *ownRenewal) loadKubeletClient(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, gateBudget)
	defer cancel()
	if api, err := r.API(ctx, r.self); err == nil {
		_ = api.RedialKubelet(ctx, r.self.Name)
	}
}

// filesInUse requires that no process of the control plane still has an old certificate.
func (r *ownRenewal) filesInUse() phase.Check {
	return phase.Check{Name: r.self.Name + " to use its new certificates", Run: func(ctx context.Context) error {
		all, _, err := status.ReadCertificates(ctx, r.Session, r.self, 0)
		for _, c := range all {
			if owedRestart(c, time.Now()) || c.Renewal != "" && servesAnother(c) {
				return errors.New(c.File + ": " + c.Restart)
			}
		}
		return err
	}}
}

func servesAnother(c certs.Certificate) bool {
	return c.Served != nil && c.Served.Serial != "" && !c.Served.Same
}
