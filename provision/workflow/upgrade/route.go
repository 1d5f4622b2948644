package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/release"
)

// route is an upgrade as a list of steps, one for each minor that the masters must pass. Each step
// reads the cluster anew, and nothing records the route: a run that resumes finds a shorter one.
type route struct {
	target *clusterUpgrade
	steps  []*clusterUpgrade // the last one reaches the target
}

// begin gets the software of all steps, and decides the first one.
func (r *route) begin(ctx context.Context) (err error) {
	if err := r.target.read(ctx); err != nil {
		return err
	}
	if r.steps, err = r.target.stepsOnTheWay(ctx); err != nil {
		return err
	}
	if len(r.steps) == 0 {
		r.steps = []*clusterUpgrade{r.target}
		return r.target.decide(ctx)
	}
	r.steps = append(r.steps, r.target.unread())
	for i, step := range r.steps {
		step.onward, step.Facts, step.newDefaults = r.steps[i+1:], r.target.Facts, r.target.newDefaults
	}
	for _, step := range r.steps[:len(r.steps)-1] {
		if err := step.takeEtcdStepAlong(ctx); err != nil {
			return err
		}
	}
	return r.steps[0].begin(ctx)
}

func (r *route) firstStages() []phase.Stage { return r.stagesOf(0) }

func (r *route) stagesOf(i int) []phase.Stage {
	step := r.steps[i]
	if len(r.steps) == 1 {
		return step.stages()
	}
	text := fmt.Sprintf("step %d of %d: Kubernetes %s", i+1, len(r.steps), step.Cluster.Spec.Kubernetes.Version)
	if step.takesEtcdStep {
		text += ", with the patch of etcd that the next step needs"
	}
	heading := []phase.Stage{phase.One(phase.Announce("minor", text, nil))}
	if len(step.onward) == 0 {
		return append(heading, step.stages()...)
	}
	return append(heading, step.passingStages()...)
}

func (r *route) runLaterSteps(ctx context.Context, run *phase.Runner) error {
	for i := 1; i < len(r.steps); i++ {
		ctx := phase.WithReadings(ctx)
		if err := r.steps[i].begin(ctx); err != nil {
			return err
		}
		if err := run.Run(ctx, r.stagesOf(i)); err != nil {
			return err
		}
	}
	return nil
}

// previewLaterSteps says which node each later step takes to which version. Their order, and what
// changes on each, depends on the cluster after the step before.
func (r *route) previewLaterSteps(context.Context) (stages []phase.Stage, err error) {
	first := r.steps[0]
	kubelets := map[string]string{}
	for name, n := range first.nodes {
		kubelets[name] = n.kubelet
	}
	for i, step := range r.steps {
		to := step.Cluster.Spec.Kubernetes.Version
		var stage phase.Stage
		for _, ih := range slices.Concat(first.order, first.Remaining(first.Cluster.Workers())) {
			if i == 0 && first.waits(ih) || i > 0 && ih.Role == inventory.RoleWorker && step.canWait(kubelets[ih.Name]) {
				continue
			}
			stage.Phases = append(stage.Phases, foreseen(ih.Name, to, nodeChanges(ih, versionChange(kubelets[ih.Name], to))))
			kubelets[ih.Name] = to
		}
		if len(step.onward) == 0 {
			stage.Phases = append(stage.Phases, foreseen("", to, []phase.Change{
				{Kind: phase.ChangeObject, Name: "CoreDNS, kube-proxy and the pod network", Text: "of " + to},
			}))
		}
		if i > 0 {
			stages = append(stages, stage)
		}
	}
	return stages, nil
}

func nodeChanges(ih inventory.Host, versions string) []phase.Change {
	what := "kubelet"
	if ih.Role == inventory.RoleControlPlane {
		what = "the control plane components and the kubelet"
	}
	return []phase.Change{{Kind: phase.ChangeRestart, Name: what, Text: versions + ", after a drain"}}
}

// foreseen stands in a plan for the phases of a later step.
func foreseen(host, to string, changes []phase.Change) phase.Phase {
	return phase.Phase{
		Name: "upgrade-to-" + to, Host: host,
		Do:      func(context.Context) error { return fmt.Errorf("the step to %s was only planned", to) },
		Explain: phase.Explains(changes...),
	}
}

// planInputs adds the software of the minors on the way.
func (r *route) planInputs() (map[string]any, error) {
	values, err := r.target.PlanInputs()
	if err != nil {
		return nil, err
	}
	for _, step := range r.steps[:len(r.steps)-1] {
		maps.Copy(values, step.SoftwareInputs("the software of "+step.Cluster.Spec.Kubernetes.Version))
	}
	return values, nil
}

// last returns the step that reaches the target. A check that would stop a later step asks for that one.
func (u *clusterUpgrade) last() *clusterUpgrade {
	if len(u.onward) == 0 {
		return u
	}
	return u.onward[len(u.onward)-1]
}

// canWait reports whether a kubelet or kube-proxy of that version may sit out this step.
func (u *clusterUpgrade) canWait(version string) bool {
	return len(u.onward) > 0 && supports(u.onward[0].Cluster.Spec.Kubernetes.Version, version)
}

func supports(apiServer, kubelet string) bool {
	api, err := release.Parse(apiServer)
	is, err2 := release.Parse(kubelet)
	return err == nil && err2 == nil && api.Supports(is)
}

// waits reports whether a node is left to a later step. One that an earlier run began with is finished first.
func (u *clusterUpgrade) waits(ih inventory.Host) bool {
	n := u.nodes[ih.Name]
	if u.rollout != nil { // another version waits for upgrade
		return ih.Role == inventory.RoleWorker && n.kubelet != u.Cluster.Spec.Kubernetes.Version
	}
	return ih.Role == inventory.RoleWorker && u.canWait(n.kubelet) && !n.interrupted && n.cordoned != upgradeCordonOwner && !u.repairs(ih)
}

// workers returns those that this step upgrades.
func (u *clusterUpgrade) workers() []inventory.Host {
	return slices.DeleteFunc(u.Remaining(u.Cluster.Workers()), u.waits)
}

// skipsMinor reports whether a node misses the kubeadm of a minor.
func (u *clusterUpgrade) skipsMinor(ih inventory.Host) bool {
	is, err := release.Parse(u.nodes[ih.Name].kubelet)
	to, err2 := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	return err == nil && err2 == nil && to.Minor > is.Minor+1
}

// proxyOnTheWay upgrades kube-proxy if the next step's API servers would not support it.
func (u *clusterUpgrade) proxyOnTheWay() []phase.Stage {
	if u.proxyVersion == "" || u.canWait(u.proxyVersion) {
		return nil
	}
	return []phase.Stage{
		phase.InParallel(slices.DeleteFunc(u.Remaining(u.Cluster.Workers()), func(ih inventory.Host) bool { return !u.waits(ih) }), u.importImages),
		phase.One(u.addon(kube.KubeProxy)),
	}
}
