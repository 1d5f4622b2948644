package rehearse

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/system"
)

// clusterNodes are all Nodes, listed in the inventory or not.
type clusterNodes []corev1.Node

// resumes reports whether an interrupted run of this verb has left a Node drained. A webhook's pods
// may be waiting for that Node, and only going on brings them back.
func (r *rehearsal) resumes() bool {
	nodes, _ := r.cluster() // another question reports the error
	return r.Drainer != nil && slices.ContainsFunc(nodes, func(n corev1.Node) bool {
		return n.Spec.Unschedulable && n.Annotations[kube.CordonedBy] == r.Drainer.Owner && r.session.LeftOut()[n.Name] == nil
	})
}

// stoppedKubelets asks the hosts, because a Node stays Ready for most of a minute without its
// kubelet. A host that does not answer is judged by its Node alone.
func (r *rehearsal) stoppedKubelets(ctx context.Context) map[string]bool {
	hosts := r.session.Connected(r.session.Cluster.Nodes())
	down, _ := parallel.Try(requestsAtOnce, hosts, func(ih inventory.Host) (bool, error) {
		active, err := system.UnitActive(ctx, r.session.On(ih.Name), "kubelet")
		return err == nil && !active, err
	})
	stopped := map[string]bool{}
	for i, ih := range hosts {
		stopped[ih.Name] = down[i]
	}
	return stopped
}

// nodes finds the Nodes that are not ready, and the cordons that other verbs have left.
func (r *rehearsal) nodes(context.Context) (found findings, err error) {
	stopped := r.stopped()
	nodes, err := r.cluster()
	if err != nil {
		return nil, err
	}
	for _, name := range r.Ready {
		if !slices.ContainsFunc(nodes, func(n corev1.Node) bool { return n.Name == name }) {
			found = append(found, r.unready(name, name+" has no Node", "ha-install apply INVENTORY"))
		}
	}
	for i := range nodes {
		n := &nodes[i]
		state := kube.NodeState(n)
		ready := state == "Ready" || kube.LacksNetwork(n) && r.session.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone
		switch {
		case r.session.LeftOut()[n.Name] != nil:
			continue
		case stopped[n.Name]:
			found = append(found, r.unready(n.Name, "the kubelet of "+n.Name+" does not run", "on "+n.Name+": systemctl start kubelet"))
		case !ready:
			f := r.unready(n.Name, "Node "+n.Name+": "+state, "kubectl describe node "+n.Name)
			if f.mayPass = true; f.refusal != nil && kube.IsControlPlane(n) { // usually its own API server is down
				f.refusal = unhealthy(quorum.Degraded, "Node "+n.Name+": "+state)
			}
			found = append(found, f)
		}
		if by := n.Annotations[kube.CordonedBy]; by != "" && n.Spec.Unschedulable && r.Drainer != nil && by != r.Drainer.Owner {
			found = append(found, finding{warning: fmt.Sprintf("%s is cordoned by an unfinished %s, and stays so. Finish that, or run: kubectl uncordon %s", n.Name, by, n.Name)})
		}
	}
	return found, nil
}

// unhealthy is the refusal for a control plane that is not whole.
func unhealthy(state quorum.State, problem string) error {
	return fmt.Errorf("%w\nrun: ha-install status INVENTORY, which names the cause", &gate.UnhealthyError{State: state, Problems: []string{problem}})
}

func (r *rehearsal) unready(name, what, run string) finding {
	if ih, _ := r.session.Cluster.HostByName(name); r.MayLeaveOut && ih.Role == inventory.RoleWorker {
		run += "; or go on without it: add --leave-out " + name
	}
	refusal := &failure.ConflictError{What: what, Why: "the run would change other hosts first, and then wait for " + name + " in vain", Run: run}
	return refuseIf(slices.Contains(r.Ready, name), refusal, what)
}
