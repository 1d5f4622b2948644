package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/flannel"
)

// untouchedNodes are the Nodes that an upgrade does not reach.
type untouchedNodes struct {
	unlisted unlisted.Nodes
	leftOut  unlisted.Nodes // workers of the inventory; only their names and versions are set
}

func findUntouched(all []corev1.Node, s *session.Session) untouchedNodes {
	found := untouchedNodes{unlisted: unlisted.Among(all, s.Cluster)}
	for _, n := range all {
		if s.LeftOut()[n.Name] != nil {
			found.leftOut = append(found.leftOut, unlisted.Node{Name: n.Name, Kubelet: n.Status.NodeInfo.KubeletVersion})
		}
	}
	return found
}

// noneStranded refuses a new minor that would not support the kubelet of an untouched Node. It names
// the other Nodes that stay behind.
func (u *clusterUpgrade) noneStranded() phase.Check {
	return phase.Check{Name: "the kubelets that are not upgraded", Run: func(ctx context.Context) error {
		to := u.last().Cluster.Spec.Kubernetes.Version
		if !sameMinor(u.progress().actsAs, to) {
			if err := u.untouched.refuseStranded(to); err != nil {
				return err
			}
		}
		if behind := u.untouched.unlisted.Where(func(n unlisted.Node) bool { return n.Kubelet != to }); len(behind) > 0 {
			phase.Tell(ctx, "warning: the inventory lacks these Nodes, so their kubelets are not upgraded: "+kubelets(behind))
		}
		return nil
	}}
}

func (all untouchedNodes) refuseStranded(to string) error {
	target, err := release.Parse(to)
	if err != nil {
		return err
	}
	tooOld := func(n unlisted.Node) bool {
		is, err := release.Parse(n.Kubelet) // a Node without a version has no kubelet of Kubernetes
		return err == nil && is.Compare(target) < 0 && len(release.Skew(nil, map[string]release.Version{n.Name: is}, target)) > 0
	}
	why := func(nodes unlisted.Nodes) string {
		return fmt.Sprintf("API servers of %s do not support the kubelets of %s, and this run would not upgrade them", to, kubelets(nodes))
	}
	strangers := all.unlisted.Where(tooOld)
	errs := []error{strangers.Refuse(why(strangers), "Or upgrade their kubelets yourself first")}
	if workers := all.leftOut.Where(tooOld); len(workers) > 0 {
		names := strings.Join(workers.Names(), " ")
		errs = append(errs, &failure.ConflictError{
			What: "cannot leave out " + strings.Join(workers.Names(), ", "), Why: why(workers),
			Run: "start those hosts, and run ha-install upgrade INVENTORY with the version that the masters have now; or ha-install remove --dead INVENTORY " + names,
		})
	}
	return phase.Join(errs...)
}

// kubelets returns "w-3 (v1.33.2), w-4 (v1.34.0)".
func kubelets(nodes unlisted.Nodes) string {
	var all []string
	for _, n := range nodes {
		all = append(all, fmt.Sprintf("%s (%s)", n.Name, cmp.Or(n.Kubelet, "unknown version")))
	}
	return strings.Join(all, ", ")
}

// verifyPods first finishes the rollouts that a dead node holds up.
func (u *clusterUpgrade) verifyPods() phase.Phase {
	p := u.dns.VerifyPods(u.Session)
	if len(u.LeftOut()) == 0 && !slices.ContainsFunc(u.untouched.unlisted, func(n unlisted.Node) bool { return !n.Ready }) {
		return p
	}
	p.Gate = append([]phase.Check{
		gate.RolledOut(u.Session, flannel.Namespace, flannel.DaemonSet),
		gate.RolledOut(u.Session, metav1.NamespaceSystem, netpolicy.Name),
		podnetwork.MovingLookups(u.Session, gate.RolledOut(u.Session, metav1.NamespaceSystem, clusterdns.DaemonSet)),
	}, p.Gate...)
	p.GateTimeout += gate.RolloutTimeout(u.Session)
	return p
}

// adviseCatchUp says how the workers that were left out get their upgrade.
func (u *clusterUpgrade) adviseCatchUp() []phase.Stage {
	var texts []string
	if len(u.Without) > 0 {
		texts = append(texts, "not upgraded: "+strings.Join(u.Without, ", ")+"\nrun: once they are ready again, the same command without --leave-out")
	}
	if u.Group != "" && len(u.LeftOut()) > len(u.Without) {
		texts = append(texts, "stopped after the group "+u.Group+"\nrun: the same command with the next --group, or without it for all other workers")
	}
	if len(texts) == 0 {
		return nil
	}
	return []phase.Stage{phase.One(phase.Announce("left-out", strings.Join(texts, "\n"), nil))}
}
