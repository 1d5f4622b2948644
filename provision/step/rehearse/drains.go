package rehearse

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/step/cordon"
)

// drains tries the eviction of each kind of pod on the Nodes to drain, and its replacement.
func (r *rehearsal) drains(ctx context.Context) (found findings, err error) {
	type content struct {
		pods      []corev1.Pod
		unmanaged []kube.BlockedPod
	}
	contents, err := parallel.Try(requestsAtOnce, r.Drains, func(node string) (c content, err error) {
		c.pods, c.unmanaged, err = r.client.PodsToEvict(ctx, node)
		return c, err
	})
	if err != nil {
		return nil, err
	}
	var pods []corev1.Pod
	for i, node := range r.Drains {
		if len(contents[i].unmanaged) > 0 && !r.Drainer.Options.Force {
			found = append(found, finding{refusal: &kube.DrainError{Node: node, Pods: contents[i].unmanaged}})
		}
		if len(contents[i].pods) > 0 && !slices.Contains(r.Ready, node) && r.stopped()[node] {
			found = append(found, finding{refusal: &failure.ConflictError{
				What: node + " cannot be drained", Why: "its kubelet does not run, so evicted pods would never end", Run: "on " + node + ": systemctl start kubelet",
			}})
		}
		pods = append(pods, slices.DeleteFunc(contents[i].pods, func(p corev1.Pod) bool { return p.DeletionTimestamp != nil })...)
	}
	// A pod that is not ready now is not waited for later.
	serving := slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool {
		_, replaced := workload.ControllerOf(&p)
		return !replaced || !workload.Ready(&p)
	})
	trials := slices.Concat(
		trialsOf(onePer(pods, budgetsKey), r.tryEviction),
		trialsOf(onePer(serving, controllerKey), r.tryReplacement),
	)
	trials = append(trials, func(ctx context.Context) (findings, error) { return r.jobs(ctx, pods) })
	if r.ForGood {
		trials = append(trials, trialsOf(serving, r.findLocalVolumes)...)
	}
	r.counted.answered.Store(0)
	r.counted.all.Store(int64(len(trials)))
	more, err := parallel.Try(requestsAtOnce, trials, func(try func(context.Context) (findings, error)) (findings, error) {
		found, err := try(ctx)
		if err == nil {
			r.counted.answered.Add(1)
		}
		return found, err
	})
	return append(found, slices.Concat(more...)...), err
}

func trialsOf(pods []corev1.Pod, try func(context.Context, *corev1.Pod) (findings, error)) (trials []func(context.Context) (findings, error)) {
	for i := range pods {
		trials = append(trials, func(ctx context.Context) (findings, error) { return try(ctx, &pods[i]) })
	}
	return trials
}

// budgetsKey is the same for pods that the same budgets and webhooks select.
func budgetsKey(p *corev1.Pod) string { return p.Namespace + " " + labels.Set(p.Labels).String() }

func controllerKey(p *corev1.Pod) string {
	c, _ := workload.ControllerOf(p)
	return c.String()
}

func onePer(pods []corev1.Pod, key func(*corev1.Pod) string) []corev1.Pod {
	seen := map[string]bool{}
	return slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool {
		k := key(&p)
		had := seen[k]
		seen[k] = true
		return had
	})
}

func (r *rehearsal) tryEviction(ctx context.Context, p *corev1.Pod) (findings, error) {
	// The typed call has no dry-run parameter, which a read-only session requires.
	answer := r.client.CoreV1().RESTClient().Post().Namespace(p.Namespace).Resource("pods").Name(p.Name).SubResource("eviction").
		Param("dryRun", metav1.DryRunAll).MaxRetries(0).
		Body(&policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Name}}).Do(ctx).Error()
	action := fmt.Sprintf("evict %s/%s from %s", p.Namespace, p.Name, p.Spec.NodeName)
	switch {
	case apierrors.IsTooManyRequests(answer): // a budget: see budgets
		return nil, nil
	case answer != nil && strings.Contains(answer.Error(), "more than one PodDisruptionBudget"):
		return findings{{refusal: &failure.ConflictError{
			What: "the run could not " + action, Why: "several PodDisruptionBudgets select that pod, and the API server evicts no such pod",
			Run: "delete all but one of them (kubectl -n " + p.Namespace + " get poddisruptionbudgets); then the same command again",
		}}}, nil
	}
	// Some operators deny an eviction while they move the pod's data, and allow it later.
	refusal, err := workload.Refused(answer, false)
	return r.refused(action, refusal), err
}

func (r *rehearsal) tryReplacement(ctx context.Context, p *corev1.Pod) (findings, error) {
	refusal, err := workload.TryReplacement(ctx, r.client, p)
	if refusal == nil {
		return nil, err
	}
	c, _ := workload.ControllerOf(p)
	f := refuseIf(refusal.Certain && !r.Drainer.Workloads.Ignore && !r.resumes(),
		&cordon.WorkloadsError{What: fmt.Sprintf("%s could not replace its pods on %s", c, p.Spec.NodeName), Why: refusal.Message, Run: remedy(refusal, p.Namespace)},
		fmt.Sprintf("%s may be unable to replace its pods on %s: %s", c, p.Spec.NodeName, refusal.Message))
	f.mayPass = mayPass(refusal)
	return findings{f}, nil
}

// jobs only warns: a Job may finish long before its Node has its turn.
func (r *rehearsal) jobs(ctx context.Context, evicted []corev1.Pod) (found findings, _ error) {
	names, err := workload.JobsThatWouldFail(ctx, r.client, evicted)
	if len(names) == 0 {
		return nil, err
	}
	remedy := "Add --wait-for-jobs 1h to let it finish first"
	if patience := r.Drainer.Workloads.ForJobs(); patience > 0 {
		remedy = fmt.Sprintf("Each drain waits up to %s for it", patience)
	}
	for _, name := range names {
		found = append(found, finding{warning: "Job " + name + " has no retry left, and fails for good if its pods are evicted. " + remedy})
	}
	return found, err
}

// findLocalVolumes finds the pod's volumes that no other Node can mount.
func (r *rehearsal) findLocalVolumes(ctx context.Context, p *corev1.Pod) (found findings, err error) {
	nodes, err := r.cluster()
	if err != nil {
		return nil, err
	}
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		claim, err := r.client.CoreV1().PersistentVolumeClaims(p.Namespace).Get(ctx, v.PersistentVolumeClaim.ClaimName, metav1.GetOptions{})
		if err != nil {
			return found, err
		}
		volume, err := r.client.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
		if err != nil {
			return found, err
		}
		if a := volume.Spec.NodeAffinity; a == nil || a.Required == nil || slices.ContainsFunc(nodes, func(n corev1.Node) bool {
			mounts, _ := corehelpers.MatchNodeSelectorTerms(&n, a.Required) // the API server has validated the terms
			return mounts && !slices.Contains(r.Drains, n.Name)
		}) {
			continue
		}
		c, _ := workload.ControllerOf(p)
		what := fmt.Sprintf("%s would lose pod %s with %s", c, p.Name, p.Spec.NodeName)
		why := fmt.Sprintf("no other node can mount its claim %s (volume %s)", claim.Name, volume.Name)
		found = append(found, refuseIf(!r.Drainer.Workloads.Ignore,
			&cordon.WorkloadsError{What: what, Why: why, Run: "move that data to another node"}, what+": "+why))
	}
	return found, nil
}

// budgets only warns. Operators such as CloudNativePG and Longhorn keep a budget closed until they
// see the cordon.
func (r *rehearsal) budgets(ctx context.Context) (found findings, err error) {
	if len(r.Drains) == 0 {
		return nil, nil
	}
	closed, err := r.client.Budgets(ctx, r.Drains)
	for _, b := range closed {
		unless := "its pods recover, or its operator gives way"
		if b.Never {
			unless = "its operator gives way: as written, it never allows one"
		}
		found = append(found, finding{warning: fmt.Sprintf(
			"PodDisruptionBudget %s/%s allows no eviction now (%d of %d pods healthy, %d required), and guards %s. The drain stops after %s (--drain-timeout) unless %s",
			b.Namespace, b.Name, b.Healthy, b.Expected, b.Desired, strings.Join(b.Pods, ", "), cmp.Or(r.Drainer.Options.Timeout, cordon.DefaultDrainTimeout), unless)})
	}
	return found, err
}
