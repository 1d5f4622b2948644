package reboot

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// drain empties a Node if its reboot or an update is due.
func (r *rollingReboot) drain(ih inventory.Host) phase.Phase {
	p := r.drainer.Drain(ih.Name)
	p.Needs = r.mayStop(ih)
	p.Done = func(ctx context.Context) (bool, error) {
		due, err := r.drainDue(ctx, ih)
		return !due, err
	}
	if r.IfNeeded {
		p.After = []string{"refresh"}
	}
	return p
}

// stopDue reports whether a host has yet to reboot, to be updated or to run the script.
func (r *rollingReboot) stopDue(ctx context.Context, ih inventory.Host) (bool, error) {
	if due, err := r.rebootDue(ctx, ih); due || err != nil {
		return due, err
	}
	updates, err := r.updatesDue(ctx, ih)
	return len(updates) > 0 || r.owesScript(*r.turn(ih)), err
}

func (r *rollingReboot) drainDue(ctx context.Context, ih inventory.Host) (bool, error) {
	if due, err := r.stopDue(ctx, ih); !due || err != nil || r.StopsOnlyNode() {
		return false, err
	}
	silent, err := isSilent(ctx, r.Session, ih)
	return !silent, err
}

// isSilent reports whether a host's kubelet is stopped, and the cluster has noticed. No evicted pod
// would end there, and its pods get no traffic any more. The reboot is the repair.
func isSilent(ctx context.Context, s *session.Session, ih inventory.Host) (bool, error) {
	if active, err := system.UnitActive(ctx, s.On(ih.Name), "kubelet"); active || err != nil {
		return false, err
	}
	n, err := session.FetchNode(ctx, s, ih.Name)
	return err == nil && slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
	}), err
}

// workAhead describes the run for its rehearsal.
func (r *rollingReboot) workAhead(ctx context.Context) rehearse.Work {
	waiting := r.waiting()
	if len(waiting) == 0 {
		return rehearse.Work{}
	}
	w := rehearse.Work{MayLeaveOut: true, Drainer: r.drainer, Checks: []phase.Check{r.canComeBack()}}
	if slices.ContainsFunc(waiting, isMaster) {
		w.Restarts = true
		w.Checks = append(w.Checks, controlplane.NoStrayManifests(r.Session))
	}
	// Each turn ends with a check of all nodes. So only the first host can be repaired by its reboot.
	w.Ready = slices.DeleteFunc(inventory.HostNames(r.Remaining(r.Cluster.Nodes())), func(name string) bool { return name == waiting[0].Name })
	nodes := slices.DeleteFunc(waiting, func(ih inventory.Host) bool { return !isNode(ih) })
	due, _ := session.Gather(ctx, r.Session, nodes, func(ctx context.Context, ih inventory.Host, _ host.Host) (bool, error) { // a host's own phases report its errors
		return r.drainDue(ctx, ih)
	})
	w.Drains = slices.DeleteFunc(inventory.HostNames(nodes), func(name string) bool { return !due[name] })
	return w
}

// canComeBack fails if a host's components would not start after its reboot, or could not be checked.
func (r *rollingReboot) canComeBack() phase.Check {
	checked := r.Cluster.ControlPlanes()
	if slices.ContainsFunc(r.waiting(), isNode) {
		checked = r.Cluster.Nodes()
	}
	masters := slices.DeleteFunc(r.waiting(), func(ih inventory.Host) bool { return !isMaster(ih) || !r.Facts[ih.Name].Marker.Established })
	return phase.Check{Name: "tunnels and certificates", Run: func(ctx context.Context) error {
		bootable := status.RequireBootable(ctx, r.Session, r.waiting())
		if bootable == nil { // that asks only for what the running daemons need
			inService, _ := r.SplitByInService(r.waiting())
			bootable = spare.RequirePrograms(ctx, r.Session, inService)
		}
		certificates := status.RequireWholeCertificates(ctx, r.Session, masters, nil, status.ToStart|status.ToAskAPI)
		return phase.Join(r.RequireTunnels(ctx, checked), certificates, bootable)
	}}
}

// adviseCatchUp says how the workers that were left out get their reboot.
func (r *rollingReboot) adviseCatchUp() []phase.Stage {
	names := slices.DeleteFunc(slices.Clone(r.record.Named), func(name string) bool { return !slices.Contains(r.Without, name) })
	if len(names) == 0 {
		return nil
	}
	text := "not rebooted: " + strings.Join(names, ", ") + "\nrun: once they answer again, the same command without --leave-out, and with the hosts " + strings.Join(names, " ")
	return []phase.Stage{phase.One(phase.Announce("left-out", text, nil))}
}
