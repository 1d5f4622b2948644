package read

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/node"
)

// troubleConditions are bad when they are true. Under the first three the kubelet evicts pods, or
// admits no new ones.
var troubleConditions = []corev1.NodeConditionType{corev1.NodeDiskPressure, corev1.NodeMemoryPressure, corev1.NodePIDPressure, corev1.NodeNetworkUnavailable}

// compareNodes compares all of the cluster's Nodes with the inventory.
func compareNodes(st *facts.Cluster, c *inventory.Cluster, nodes []corev1.Node) {
	st.Unlisted = unlisted.Among(nodes, c)
	st.NoRoomForPods = len(nodes) > 0 && !slices.ContainsFunc(nodes, takesPods)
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
			h.Node = facts.NodeMissing
			continue
		}
		for _, cond := range n.Status.Conditions {
			if cond.Status == corev1.ConditionTrue && slices.Contains(troubleConditions, cond.Type) {
				h.Conditions = append(h.Conditions, facts.Condition{Type: string(cond.Type), Message: diagnose.Printable(cond.Message)})
			}
		}
		h.NodeFacts = facts.NodeFacts{
			LacksRole:     ih.Role == inventory.RoleControlPlane && !kube.IsControlPlane(n),
			LacksTaint:    wantsControlPlaneTaint(c, ih) && !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == facts.ControlPlaneRole }),
			LacksNetwork:  kube.LacksNetwork(n) && c.Spec.Network.CNI.Managed(),
			ReportsFault:  slices.ContainsFunc(n.Status.Conditions, saysNotReady),
			Cordoned:      n.Spec.Unschedulable,
			MissedRestore: node.MissedRestore(n),
		}
		if !h.NodeIPIsSet && kubeletflags.NodeAddress(ih) == ih.IP() && !c.IsAdopted() { // an adopted kubelet may choose its own
			h.NodeFacts.OtherAddress = otherAddress(n, ih)
		}
	}
}

// saysNotReady is false for the status Unknown, which a Node gets when its kubelet is not heard.
func saysNotReady(c corev1.NodeCondition) bool {
	return c.Type == corev1.NodeReady && c.Status == corev1.ConditionFalse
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
	return node.WantsUsualTaint(c, ih) || slices.ContainsFunc(ih.Taints, func(t inventory.Taint) bool { return t.Key == facts.ControlPlaneRole })
}

// findCordons passes over the cordon of a single interrupted turn while other Nodes take the pods. That gets a warning.
func findCordons(c *inventory.Cluster, found gatekeeper.Found, nodes []corev1.Node) (ours facts.Cordons) {
	var open, closedByUs bool
	for _, n := range nodes {
		if takesPods(n) {
			open = open || !n.Spec.Unschedulable
			closedByUs = closedByUs || n.Spec.Unschedulable && n.Annotations[kube.CordonedBy] != ""
		}
	}
	ours.StopAll = closedByUs && !open
	for _, n := range nodes {
		by := n.Annotations[kube.CordonedBy]
		lasting := by == gatekeeper.ShutdownCordon || by == gatekeeper.MaintenanceCordon
		switch {
		case found.StaleCordon(c, n) && (lasting || ours.StopAll):
			ours.Stale = append(ours.Stale, n.Name)
			ours.Owner = cmp.Or(ours.Owner, by)
		case found.StaleTaint(n):
			ours.Stale = append(ours.Stale, n.Name)
		}
	}
	return ours
}
