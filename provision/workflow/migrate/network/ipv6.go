package network

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

// The values of podnetwork.AddingIPv6. Before the first, only masters have changed, and the former
// inventory still works for every verb.
const (
	addingToNodes = "nodes"
	addingToPods  = "pods"
)

// addition gives an IPv4 cluster its second family. Each node is drained twice: flannel can begin with
// IPv6 only when all Nodes have a subnet of it, and only pods that start after that get an address.
type addition struct {
	*move
	stage      string
	masters    []phase.Stage // their turns
	order      []inventory.Host
	missing    []inventory.Host // whose Node an interrupted run has deleted
	registered map[string]bool  // with both families
}

// stages are an apply, which turns forwarding on, opens the firewalls, gives flannel its new
// configuration, and at last proves both families.
func (a *addition) stages() []phase.Stage {
	begins, registers := a.stage == "", a.stage != addingToPods
	hooks := apply.Hooks{
		Migration:    apply.Migration{AddsIPv6: true},
		AfterMarking: phase.List{}.StepWhen(begins, a.probeIPv6()),
		BeforeJoin: phase.List{}.
			AppendWhen(begins, a.masters...).
			StepWhen(begins, a.storeNetworks()).
			AppendWhen(registers, a.whileDrained(a.order, a.register)...).
			StepWhen(registers, a.enforcePolicies()),
		BeforePods: phase.List{}.
			StepWhen(registers, a.restartFlannel()).
			Append(a.whileDrained(a.order, a.renewPods)...),
	}
	return phase.List{}.
		Append(phase.InSequence(a.missing, a.putBack).Then(a.rehearse())).
		Append(apply.Stages(a.Kit, a.lacks, hooks)...).
		Step(a.finish())
}

func (a *addition) rehearse() phase.Phase {
	work := rehearse.Work{Drainer: a.drainer, Restarts: true, ConfigMaps: true, Daemons: []types.NamespacedName{
		flannelTraits.Agent, {Namespace: metav1.NamespaceSystem, Name: kube.KubeProxy}, {Namespace: metav1.NamespaceSystem, Name: netpolicy.Name},
	}}
	work.Drains = slices.DeleteFunc(inventory.HostNames(a.order), func(name string) bool { return slices.Contains(inventory.HostNames(a.missing), name) })
	if a.stage == "" {
		work.Ready = work.Drains
	}
	return rehearse.Phase(a.Session, work)
}
