package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	repairPhase = "repair-node"
	roleKey     = "node-role.kubernetes.io/control-plane" // of the label, and of the taint
	// removeVerb is what an abandoned remove leaves in kube.CordonedBy.
	removeVerb = "remove"
	// registerTimeout is several times what a restarted kubelet needs.
	registerTimeout = 30 * time.Second
)

// WantsUsualTaint reports whether a master must have kubeadm's NoSchedule taint, even if somebody
// removed it. An adopted cluster keeps what it has. Without workers, no pod could run with it.
func WantsUsualTaint(c *inventory.Cluster, ih inventory.Host) bool {
	return ih.Role == inventory.RoleControlPlane && ih.Taints == nil && !c.IsAdopted() && len(c.Workers()) > 0
}

// nodeRepair is what the Node of a host in service lacks.
type nodeRepair struct {
	register bool
	restart  bool // the kubelet has missed a restore
	labels   map[string]string
	taints   []corev1.Taint
	uncordon bool
}

func (r nodeRepair) due() bool {
	return r.register || r.restart || r.uncordon || len(r.labels)+len(r.taints) > 0
}

// NeedsRepair reports whether Repair has work to do. n is nil if the host has no Node.
func NeedsRepair(c *inventory.Cluster, ih inventory.Host, n *corev1.Node) bool {
	return decideRepair(c, ih, n).due()
}

func decideRepair(c *inventory.Cluster, ih inventory.Host, n *corev1.Node) nodeRepair {
	r := nodeRepair{register: n == nil}
	if n == nil {
		n = &corev1.Node{}
	}
	r.restart = MissedRestore(n)
	r.uncordon = n.Annotations[kube.CordonedBy] == removeVerb
	if ih.Role != inventory.RoleControlPlane { // a worker's kubelet registers with its taints
		return r
	}
	if !kube.IsControlPlane(n) { // it registered again, and lost all that kubeadm gave it
		r.labels = map[string]string{roleKey: "", corev1.LabelNodeExcludeBalancers: ""}
		r.taints = coreTaints(ih)
	}
	wanted := WantsUsualTaint(c, ih) || !kube.IsControlPlane(n) && ih.Taints == nil && len(c.Workers()) > 0
	if wanted && !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == roleKey }) {
		r.taints = append(r.taints, corev1.Taint{Key: roleKey, Effect: corev1.TaintEffectNoSchedule})
	}
	return r
}

// FirstTaints returns the taints that a master's kubelet must register its Node with. kubeadm adds
// them only afterwards, and any pod that waits for a node could settle on the master meanwhile.
func FirstTaints(c *inventory.Cluster, ih inventory.Host) kubeletflags.FirstTaints {
	return kubeletflags.FirstTaints{Cluster: c, Node: ih, Taints: decideRepair(c, ih, nil).taints}
}

// Repair gives a host in service its Node back, and a master its role and taint. Pods keep running.
// A worker that does not register is left to JoinWorker.
func Repair(k *Kit, ih inventory.Host) phase.Phase {
	return repairer{Session: k.Session, whole: k.Cluster, ih: ih}.phase()
}

// RepairRole is Repair for a master that the API lacks, or does not know as one. It leaves any other
// as it is. whole is the inventory, of which the session may have only a part.
func RepairRole(s *session.Session, whole *inventory.Cluster, ih inventory.Host) phase.Phase {
	return repairer{Session: s, whole: whole, ih: ih, roleOnly: true}.phase()
}

func (r repairer) phase() phase.Phase {
	return phase.Phase{
		Name: repairPhase, Host: r.ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			repair, err := r.read(ctx)
			return !repair.due(), err
		},
		Do: r.WithAPI(r.do),
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			repair, err := r.read(ctx)
			return repair.explain(r.ih.Name), err
		},
	}
}

type repairer struct {
	*session.Session
	whole    *inventory.Cluster
	ih       inventory.Host
	roleOnly bool
}

func (r repairer) read(ctx context.Context) (nodeRepair, error) {
	n, err := session.FetchNode(ctx, r.Session, r.ih.Name)
	if err == nil && r.roleOnly && kube.IsControlPlane(n) {
		return nodeRepair{}, nil
	}
	if !apierrors.IsNotFound(err) {
		return decideRepair(r.whole, r.ih, n), err
	}
	if r.ih.Role == inventory.RoleWorker {
		if seen, err := r.On(r.ih.Name).Stat(ctx, kubehost.KubeletConf); len(seen) == 0 { // it must join again
			return nodeRepair{}, err
		}
	}
	return decideRepair(r.whole, r.ih, nil), nil
}

func (r repairer) do(ctx context.Context, client *kube.Client) error {
	repair, err := r.read(ctx)
	if err != nil {
		return err
	}
	if repair.register || repair.restart {
		if err := r.register(ctx); err != nil {
			return err
		}
	}
	if repair.restart {
		if err := SetMissedRestore(ctx, client, r.ih.Name, false); err != nil {
			return err
		}
	}
	if h, err := r.Host(r.ih.Name); err == nil && len(repair.labels) > 0 { // marking a Node does not need its host
		if err := FirstTaints(r.whole, r.ih).Remove(ctx, h); err != nil {
			return err
		}
	}
	if len(repair.labels)+len(repair.taints) > 0 {
		if err := client.AddLabelsAndTaints(ctx, r.ih.Name, repair.labels, repair.taints); err != nil {
			return err
		}
	}
	if len(repair.labels) == 0 && len(repair.taints) > 0 {
		phase.Tell(ctx, r.ih.Name+" has its NoSchedule taint again. To run all pods on it, write taints: [] in the inventory, and remove the taint.")
	}
	if repair.uncordon {
		_, err = client.Uncordon(ctx, r.ih.Name, removeVerb)
	}
	return err
}

// register restarts the kubelet, which registers its Node only when it starts.
func (r repairer) register(ctx context.Context) error {
	h := r.On(r.ih.Name)
	if err := FirstTaints(r.whole, r.ih).Add(ctx, h); err != nil {
		return err
	}
	if err := system.RunAll(ctx, h, []string{"systemctl", "restart", "kubelet.service"}); err != nil {
		return err
	}
	waiting, cancel := timing.WithTimeout(ctx, r.ScaleTimeout(registerTimeout), timing.SurveyTrips)
	defer cancel()
	err := phase.Wait(waiting, gate.NodeRegistered(r.Session, r.ih))
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case r.ih.Role == inventory.RoleWorker:
		phase.Tell(ctx, r.ih.Name+": the kubelet did not register its Node, so the host joins again")
		return nil
	}
	return fmt.Errorf("the kubelet does not register its Node: %w\nrun: ha-install status INVENTORY, which looks for the cause", err)
}

func (r nodeRepair) explain(name string) (changes []phase.Change) {
	if r.register {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "registers the missing Node again"})
	}
	if r.restart {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "it has missed a restore; pods go on"})
	}
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(r.labels)) {
		texts = append(texts, "label "+key)
	}
	for _, t := range r.taints {
		texts = append(texts, "taint "+t.ToString())
	}
	if r.uncordon {
		texts = append(texts, "uncordoned: an abandoned remove left it cordoned")
	}
	if len(texts) > 0 {
		changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: "Node " + name, Text: strings.Join(texts, ", ")})
	}
	return changes
}
