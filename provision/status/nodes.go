package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/internal/kubeletflags"
	"github.com/ha-install/ha-install/provision/internal/unlisted"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/node"
)

// Values of HostStatus.Node.
const (
	nodeReady   = "Ready"
	nodeMissing = "missing: the cluster has no Node of this name"
)

const controlPlaneRole = "node-role.kubernetes.io/control-plane" // the key of the label, and of the taint

// nodeFacts is what a Node says beyond being ready.
type nodeFacts struct {
	lacksRole, lacksTaint, lacksNetwork, cordoned bool
	missedRestore                                 bool
	otherAddress                                  string // its internal address, if that is not the inventory's
}

// troubleConditions are bad when they are true. Under the first three the kubelet evicts pods, or
// admits no new ones.
var troubleConditions = []corev1.NodeConditionType{corev1.NodeDiskPressure, corev1.NodeMemoryPressure, corev1.NodePIDPressure, corev1.NodeNetworkUnavailable}

// compareNodes compares all of the cluster's Nodes with the inventory.
func compareNodes(st *Status, c *inventory.Cluster, nodes []corev1.Node) {
	st.unlisted = unlisted.Among(nodes, c)
	st.noRoomForPods = len(nodes) > 0 && !slices.ContainsFunc(nodes, takesPods)
	byName := map[string]*corev1.Node{}
	for i := range nodes {
		byName[nodes[i].Name] = &nodes[i]
	}
	for i, ih := range c.Spec.Hosts {
		h, n := &st.Hosts[i], byName[ih.Name]
		if ih.Role == inventory.RoleLoadBalancer {
			continue
		}
		if n == nil {
			h.Node = nodeMissing
			continue
		}
		for _, cond := range n.Status.Conditions {
			if cond.Status == corev1.ConditionTrue && slices.Contains(troubleConditions, cond.Type) {
				h.Conditions = append(h.Conditions, Condition{string(cond.Type), diagnose.Printable(cond.Message)})
			}
		}
		h.nodeFacts = nodeFacts{
			lacksRole:     ih.Role == inventory.RoleControlPlane && !kube.IsControlPlane(n),
			lacksTaint:    wantsControlPlaneTaint(c, ih) && !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == controlPlaneRole }),
			lacksNetwork:  kube.LacksNetwork(n) && c.Spec.Network.CNI.Managed(),
			cordoned:      n.Spec.Unschedulable,
			missedRestore: node.MissedRestore(n),
		}
		if !h.nodeIPIsSet && kubeletflags.NodeAddress(ih) == ih.IP() && !c.IsAdopted() { // an adopted kubelet may choose its own
			h.nodeFacts.otherAddress = otherAddress(n, ih)
		}
	}
}

// otherAddress returns the Node's internal address, unless that is the host's. It shows a move only if the kubelet
// is meant to have the host's address, and lacks the flag: a cloud's controller or /etc/default/kubelet may overrule that.
func otherAddress(n *corev1.Node, ih inventory.Host) string {
	i := slices.IndexFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeInternalIP })
	if i < 0 || n.Status.Addresses[i].Address == ih.IP().String() {
		return ""
	}
	return n.Status.Addresses[i].Address
}

// takesPods ignores the taints by which Kubernetes marks a fault or a cordon, which have their own lines.
func takesPods(n corev1.Node) bool {
	return !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !strings.HasPrefix(t.Key, "node.kubernetes.io/")
	})
}

// wantsControlPlaneTaint ignores the inventory's other taints: a controller may remove those on purpose.
func wantsControlPlaneTaint(c *inventory.Cluster, ih inventory.Host) bool {
	return node.WantsUsualTaint(c, ih) || slices.ContainsFunc(ih.Taints, func(t inventory.Taint) bool { return t.Key == controlPlaneRole })
}

// missingMarks names what a control plane node's Node lacks, or is "".
func (f nodeFacts) missingMarks() string {
	switch {
	case f.lacksRole && f.lacksTaint:
		return "the label and the taint " + controlPlaneRole
	case f.lacksRole:
		return "the label " + controlPlaneRole
	case f.lacksTaint:
		return "the taint " + controlPlaneRole
	}
	return ""
}

// node reports what is wrong with a Node that may well be ready.
func (c *evaluation) node(h HostStatus) {
	if marks := h.nodeFacts.missingMarks(); marks != "" {
		c.problem("%s: node: it lacks %s", h.Name, marks)
	}
	for _, cond := range h.Conditions {
		c.problem("%s: node: %s", h.Name, cond)
	}
	if was := h.nodeFacts.otherAddress; was != "" {
		c.problem("%s: node: it has the address %s, and the inventory says %s", h.Name, was, h.address)
	}
	if h.nodeFacts.missedRestore {
		c.warn("%s: its kubelet has missed a restore, and may act on the data from before; to restart it, run ha-install apply INVENTORY", h.Name)
	}
	if h.nodeFacts.cordoned && len(c.st.Running) == 0 && !c.st.found.Has(gatekeeper.Shutdown) && !slices.Contains(c.st.cordons.stale, h.Name) {
		c.warn("%s: node: it is cordoned, and gets no new pods; if that is not meant, run kubectl uncordon %s", h.Name, h.Name)
	}
}

// Condition is a condition of a Node that should not hold.
type Condition struct {
	Type    string `json:"type"` // "DiskPressure"
	Message string `json:"message"`
}

// String reads "DiskPressure: kubelet has disk pressure".
func (c Condition) String() string { return fmt.Sprintf("%s: %s", c.Type, c.Message) }
