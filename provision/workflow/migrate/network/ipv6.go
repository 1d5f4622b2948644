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
	hooks := apply.Hooks{AddsIPv6: true, Lacks: a.lacks, Last: []phase.Stage{phase.One(a.finish())}}
	if a.stage == "" {
		hooks.AfterMarking = []phase.Stage{phase.One(a.probeIPv6())}
		hooks.BeforeJoin = append(slices.Clone(a.masters), phase.One(a.storeNetworks()))
	}
	if a.stage != addingToPods {
		hooks.BeforeJoin = slices.Concat(hooks.BeforeJoin, a.whileDrained(a.order, a.register), []phase.Stage{phase.One(a.enforcePolicies())})
		hooks.BeforePods = []phase.Stage{phase.One(a.restartFlannel())}
	}
	hooks.BeforePods = append(hooks.BeforePods, a.whileDrained(a.order, a.renewPods)...)
	first := phase.InSequence(a.missing, a.putBack)
	first.Phases = append(first.Phases, a.rehearse())
	return append([]phase.Stage{first}, apply.Stages(a.Kit, hooks)...)
}

func (a *addition) rehearse() phase.Phase {
	work := rehearse.Work{Drainer: a.drainer, ConfigMaps: true, Daemons: []types.NamespacedName{
		flannelTraits.Agent, {Namespace: metav1.NamespaceSystem, Name: kube.KubeProxy}, {Namespace: metav1.NamespaceSystem, Name: netpolicy.Name},
	}}
	work.Drains = slices.DeleteFunc(inventory.HostNames(a.order), func(name string) bool { return slices.Contains(inventory.HostNames(a.missing), name) })
	if a.stage == "" {
		work.Ready = work.Drains
	}
	return rehearse.Phase(a.Session, work)
}
