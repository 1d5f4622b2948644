package members

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// releasePods precedes the deletion of the dead hosts' Nodes, because Kubernetes reads the taint from the Node. Without
// it, a pod would stay for another minute, and its volume for six.
func (r *replacement) releasePods() phase.List {
	var dead []inventory.Host
	for _, l := range r.lost {
		if l.node && !l.sameName {
			dead = append(dead, l.Host)
		}
	}
	s := r.remaining.Session
	p := spare.DespiteWebhooks(s, cordon.ReleasePods(s, inventory.HostNames(dead), liveness.StillDead(s, dead, len(r.lost) > 1)))
	release := p.Do
	p.Do = func(ctx context.Context) error {
		err := release(ctx)
		if apierrors.IsForbidden(err) || apierrors.IsBadRequest(err) || apierrors.IsInvalid(err) { // a policy must not stop a repair
			phase.Tell(ctx, "warning: the pods and volumes will move only after some minutes, because the taint was denied: "+err.Error())
			return nil
		}
		return err
	}
	return phase.List{}.StepWhen(len(dead) > 0, p)
}
