package gatekeeper

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/state"
)

// The marks of the cordons that last beyond a run, in kube.CordonedBy.
const (
	ShutdownCordon    = "shutdown"
	MaintenanceCordon = "maintenance"
)

// turnCordons has the marks of the cordons that last for one Node's turn, with the states in which a later run
// resumes that turn. Each run of apply, remove or replace decides anew.
var turnCordons = map[string][]State{
	"upgrade":         {Upgrade},
	"reboot":          {Reboot},
	"migrate network": {AddIPv6, MoveToCilium},
	"apply":           nil,
	"remove":          nil,
	"replace":         nil,
}

// StaleCordon reports whether a Node has a cordon of ours whose operation is over. A restore brings those back
// from a backup, and a reinstall ends a maintenance. The answer holds only while no other run has the lock.
func (f Found) StaleCordon(c *inventory.Cluster, n corev1.Node) bool {
	if !n.Spec.Unschedulable {
		return false
	}
	_, listed := c.HostByName(n.Name)
	switch by := n.Annotations[kube.CordonedBy]; by {
	case ShutdownCordon:
		return !f.Has(Shutdown)
	case MaintenanceCordon:
		_, out := f.AbsenceOf(n.Name)
		recorded := slices.ContainsFunc(f.Maintenance.Hosts, func(a state.Absence) bool { return a.Host == n.Name })
		return listed && !out || !recorded && f.Maintenance.Serial > 0 // the record also has hosts that this inventory lacks
	default:
		states, ours := turnCordons[by]
		return listed && ours && !slices.ContainsFunc(states, f.Has)
	}
}

// StaleTaint reports whether a Node has our taint out-of-service although its host answers, and is not in maintenance.
// The host has returned during a repair or was reinstalled, or a restore has brought the taint back.
func (f Found) StaleTaint(n corev1.Node) bool {
	_, out := f.AbsenceOf(n.Name)
	return kube.HasOurOutOfService(&n) && !out && slices.Contains(f.Answering, n.Name)
}
