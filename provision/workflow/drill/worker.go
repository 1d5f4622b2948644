package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
)

// workerScenario is not among Names, because it also ends the tenants' pods on that worker.
var workerScenario = Scenario{
	Name: "worker", kind: kindMaster, worker: true,
	Fails:     "a whole worker is off",
	Mitigates: "the node controller takes its pods out of the Services and evicts them; a StatefulSet's pod waits for its host",
}

// Names of the workloads that begin on the worker.
const (
	movedPod    = "moved" // of a Deployment behind a Service
	statefulPod = "stateful"
)

// evictionTimeout limits the wait for a dead worker's pod. It must end before MaxFaultDuration does.
const evictionTimeout = 150 * time.Second

func (s Scenario) chooseWorker(f Facts) Target {
	switch {
	case len(f.Workers) < 2:
		return Target{LeftOut: "it needs two workers without a taint"}
	case f.noImage:
		return Target{LeftOut: "there is no image for the test pods"}
	}
	return Target{Host: f.Workers[0], Why: "it is the first worker that takes any pod"}
}

// openWorkers returns the workers without a taint or a cordon.
func (d *drillRun) openWorkers(ctx context.Context, client *kube.Client) (names []string, _ error) {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, ih := range d.Cluster.Workers() {
		open := func(n corev1.Node) bool { return n.Name == ih.Name && !n.Spec.Unschedulable && len(n.Spec.Taints) == 0 }
		if slices.ContainsFunc(nodes.Items, open) {
			names = append(names, ih.Name)
		}
	}
	return names, nil
}

func (w *workload) onVictim(name string) kube.Workload {
	return kube.Workload{Namespace: w.d.namespace, Name: name, Image: w.image, Prefers: w.hit[0].Name}
}

// startOnVictim starts a Deployment with a Service, and a StatefulSet, on the worker that is to fail.
func (w *workload) startOnVictim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, podBudget)
	defer cancel()
	client, err := w.d.AnyAPI(ctx)
	if err != nil {
		return err
	}
	victim, moved, stateful := w.hit[0].Name, w.onVictim(movedPod), w.onVictim(statefulPod)
	w.seen.Worker = &WorkerLoss{}
	if err := errors.Join(client.Deploy(ctx, moved), client.Expose(ctx, moved), client.DeployStateful(ctx, stateful)); err != nil {
		return err
	}
	for _, pods := range []kube.Workload{moved, stateful} {
		pod, err := client.AwaitPod(ctx, pods)
		if err != nil {
			return err
		}
		if pod.Node != victim {
			return fmt.Errorf("the scheduler has put a test pod on %s instead of %s, which may be full", pod.Node, victim)
		}
	}
	return phase.Wait(ctx, phase.Check{Name: "the test Service", Run: func(ctx context.Context) error {
		return w.sendsToVictim(true)(ctx, client)
	}})
}

func (w *workload) sendsToVictim(want bool) func(context.Context, *kube.Client) error {
	return func(ctx context.Context, c *kube.Client) error {
		is, err := c.SendsTo(ctx, w.onVictim(movedPod), w.hit[0].Name)
		if err == nil && is != want {
			return fmt.Errorf("its pod on %s gets requests: %t", w.hit[0].Name, is)
		}
		return err
	}
}

// readyOn checks the nodes on which a workload has a ready pod.
func (w *workload) readyOn(name string, fit func(nodes []string) bool) func(context.Context, *kube.Client) error {
	return func(ctx context.Context, c *kube.Client) error {
		nodes, err := c.ReadyOn(ctx, w.onVictim(name))
		if err == nil && !fit(nodes) {
			return fmt.Errorf("%s is ready on %q", name, nodes)
		}
		return err
	}
}

// measureEviction records when the Service drops the worker and the Deployment's pod runs elsewhere, or gives up.
func (w *workload) measureEviction(ctx context.Context, failed time.Time) {
	ctx, cancel := context.WithDeadline(ctx, failed.Add(evictionTimeout))
	defer cancel()
	if !w.retryOnAnyAPI(ctx, w.sendsToVictim(false)) {
		return
	}
	w.note(&w.seen.Worker.LeftService, failed)
	// The node controller marks all pods of a Node at once.
	w.statefulDown = w.retryOnAnyAPI(ctx, w.readyOn(statefulPod, func(nodes []string) bool { return !slices.Contains(nodes, w.hit[0].Name) }))
	elsewhere := func(nodes []string) bool {
		return slices.ContainsFunc(nodes, func(node string) bool { return !w.hit.has(node) })
	}
	if w.retryOnAnyAPI(ctx, w.readyOn(movedPod, elsewhere)) {
		w.note(&w.seen.Worker.Deployment, failed)
	}
}

// measureStateful records when the StatefulSet's pod runs again, once the worker is repaired. The drill cannot release
// that pod earlier, because that needs a host that is really off, and would also move the tenants' volumes.
func (w *workload) measureStateful(ctx context.Context, failed time.Time) {
	if w.statefulDown && w.retryOnAnyAPI(ctx, w.readyOn(statefulPod, func(nodes []string) bool { return len(nodes) > 0 })) {
		w.note(&w.seen.Worker.StatefulSet, failed)
	}
}

// judgeWorker has no thresholds, because the cluster's own settings decide the times.
func judgeWorker(l WorkerLoss, bad func(string, ...any)) {
	switch {
	case l.LeftService == nil:
		bad("the Service still sent requests to the dead worker after %s", evictionTimeout)
	case l.Deployment == nil:
		bad("the Deployment's pod did not run elsewhere within %s; see the API server's default-unreachable-toleration-seconds", evictionTimeout)
	case l.StatefulSet == nil:
		bad("the StatefulSet's pod did not run again after the repair")
	}
}
