package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/timing"
)

// surveyDecay begins to read what new pods need, beside the caller's list of Nodes. The function that it returns
// waits for that, and names the decayed nodes. A healthy cluster then gets no steps for them.
func surveyDecay(ctx context.Context, k *node.Kit) func(nodes map[string]*corev1.Node) map[string]decay.Finding {
	ctx, cancel := timing.WithTimeout(ctx, k.ScaleTimeout(surveyNodesLimit), timing.SurveyTrips)
	running, _ := k.SplitByInService(k.Remaining(k.Cluster.Nodes()))
	var r decay.Reading
	var hostsErr, podsErr error
	var reading sync.WaitGroup
	reading.Go(func() {
		r.Hosts, hostsErr = decay.ReadHosts(phase.Reusing(ctx), k.Session, inventory.HostNames(running)...)
	})
	reading.Go(func() { r.Pending, podsErr = session.FromAPI(k.Session, decay.ReadPending)(ctx) })
	return func(nodes map[string]*corev1.Node) map[string]decay.Finding {
		defer cancel()
		reading.Wait()
		if len(nodes) == 0 { // later steps say why the API does not answer
			return nil
		}
		for _, name := range slices.Sorted(maps.Keys(nodes)) {
			r.Nodes = append(r.Nodes, *nodes[name])
		}
		found, err := session.FromAPI(k.Session, func(ctx context.Context, client *kube.Client) (map[string]decay.Finding, error) {
			return decay.Find(ctx, k.Session, client, r)
		})(ctx)
		if err = cmp.Or(hostsErr, podsErr, err); err != nil {
			phase.Tell(ctx, "warning: did not check whether all nodes can start pods: "+err.Error())
		}
		return found
	}
}

func verifyPods(k *node.Kit, dns *podnetwork.DNSRollout) phase.Phase {
	p := dns.VerifyPods(k.Session)
	if k.Established { // the pods of a new cluster have only just started
		p.Gate[0] = decay.RestartingOnce(k.Session, p.Gate[0])
	}
	return p
}
