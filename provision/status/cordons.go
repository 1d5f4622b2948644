package status

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/kube"
)

// cordons is what our own cordons do to the cluster.
type cordons struct {
	// stale has the Nodes whose cordon has outlived its operation. owner is that operation, of the first Node.
	stale []string
	owner string
	// stopAll means that no Node takes ordinary pods, and that one would without a cordon of ours.
	stopAll bool
}

// findCordons passes over the cordon of a single interrupted turn while other Nodes take the pods. That gets a warning.
func findCordons(c *inventory.Cluster, found gatekeeper.Found, nodes []corev1.Node) (ours cordons) {
	var open, closedByUs bool
	for _, n := range nodes {
		if takesPods(n) {
			open = open || !n.Spec.Unschedulable
			closedByUs = closedByUs || n.Spec.Unschedulable && n.Annotations[kube.CordonedBy] != ""
		}
	}
	ours.stopAll = closedByUs && !open
	for _, n := range nodes {
		by := n.Annotations[kube.CordonedBy]
		lasting := by == gatekeeper.ShutdownCordon || by == gatekeeper.MaintenanceCordon
		if found.StaleCordon(c, n) && (lasting || ours.stopAll) {
			ours.stale = append(ours.stale, n.Name)
			ours.owner = cmp.Or(ours.owner, by)
		}
	}
	return ours
}

func (o cordons) String() string {
	names := o.stale
	if len(names) > fewHosts {
		names = append(slices.Clone(names[:fewHosts]), "others")
	}
	return "an earlier " + o.owner + " has left a cordon on " + strings.Join(names, ", ")
}

// cordons says nothing while a run has the lock: its cordons may precede its record.
func (c *evaluation) cordons() {
	switch ours := c.st.cordons; {
	case len(c.st.Running) > 0:
	case len(ours.stale) > 0:
		c.problem("%s", ours)
	case ours.stopAll && !slices.ContainsFunc(harmful, c.st.found.Has): // those are problems already
		c.problem("no Node takes ordinary pods, because an unfinished operation has cordoned them")
	}
}

func (c *evaluation) cordonCauses() []Cause {
	if len(c.st.Running) > 0 || len(c.st.cordons.stale) == 0 {
		return nil
	}
	return []Cause{Cause{Kind: "stale-cordon", Text: c.st.cordons.String()}.fixedBy(applyCommand)}
}
