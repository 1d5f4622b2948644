package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates/timing"
)

// drillNamespace is the purpose and name prefix of a drill's namespace.
const drillNamespace = "ha-install-drill"

// namespaceDeleteWait is how long namespace deletion may take before the user is told.
const namespaceDeleteWait = 30 * time.Second

// createNamespace creates the drill's namespace.
func (d *drillRun) createNamespace() phase.Phase {
	return phase.Phase{Name: "namespace", Do: d.WithAPI(func(ctx context.Context, client *kube.Client) (err error) {
		d.image = d.probeImage(ctx)
		ctx, cancel := timing.WithTimeout(ctx, namespaceBudget, timing.SurveyTrips)
		defer cancel()
		d.namespace, err = client.CreateTempNamespace(ctx, drillNamespace)
		return err
	})}
}

// deleteNamespace deletes the drill's namespace, even after an interrupt.
func (d *drillRun) deleteNamespace(ctx context.Context, run *phase.Runner) error {
	if d.namespace == "" {
		return nil
	}
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), namespaceBudget, timing.SurveyTrips)
	defer cancel()
	own := phase.Runner{Events: run.Events} // run itself may have been stopped
	return own.Run(ctx, []phase.Stage{phase.One(phase.Phase{Name: "tidy", Do: func(ctx context.Context) error {
		client, err := d.AnyAPI(ctx)
		if err != nil {
			return fmt.Errorf("deleting the drill's namespace: %w\n  run: kubectl delete namespace %s", err, d.namespace)
		}
		return client.DeleteTempNamespace(ctx, d.namespace, namespaceDeleteWait, phase.Teller(ctx))
	}})})
}
