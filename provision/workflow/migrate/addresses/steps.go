package addresses

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates/timing"
)

func (c *change) record() phase.Phase {
	r := state.AddressChange{Former: map[string][]netip.Addr{}}
	for _, ih := range c.where(movedHost.due) {
		r.Former[ih.Name] = c.hosts[ih.Name].former
	}
	const why = "has the old addresses, so that the same command resumes"
	return phase.Phase{
		Name: "record", Explain: phase.Explains(phase.Change{Kind: phase.ChangeFile, Name: state.AddressRecord.Path, Text: why}),
		Do: func(ctx context.Context) error { return rejoin.Record(ctx, c.Session, state.AddressRecord, r) },
	}
}

func (c *change) forget() phase.Phase {
	return phase.Phase{
		Name: "tidy", Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: state.AddressRecord.Path}),
		Do: func(ctx context.Context) error {
			for _, name := range c.SickHosts() { // a master that does not start has its new files all the same
				if h := c.masters[name]; h != nil {
					_ = state.AddressRecord.Remove(ctx, h) // otherwise status names this verb again
				}
			}
			return rejoin.Forget(c.whole, state.AddressRecord)(ctx)
		},
	}
}

// stop spares a host that an interrupted run has already brought back.
func (c *change) stop(ih inventory.Host) phase.Phase {
	h := c.hosts[ih.Name]
	p := hold.Now(c.Session, h.running())
	if c.rebuild == nil && !h.stale {
		p.Done = func(context.Context) (bool, error) { return true, nil }
	} else if held := p.Done; h.stale && hold.HasKeepalived(c.Cluster, ih) { // it may have moved again since its keepalived was started
		p.Done = func(ctx context.Context) (bool, error) {
			if is, err := held(ctx); !is {
				return false, err
			}
			return hold.Held(ctx, c.On(ih.Name), hold.Keepalived)
		}
	}
	return p
}

// repairBalancer gives a host the programs of its balancer back. The run cannot go on without a master or a balancer
// that still serves, and apply cannot run before it has ended.
func (c *change) repairBalancer(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "repair-balancer", Host: ih.Name,
		Do: func(ctx context.Context) error {
			k, err := node.Open(ctx, c.Session)
			if err != nil {
				return err
			}
			k.Facts, k.StartingPoint = c.Facts, c.StartingPoint
			return node.InstallSoftware(k, ih).Do(ctx)
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: "the missing programs", Text: "installed as by apply"}),
	}
}

func (c *change) start(ih inventory.Host) phase.Phase {
	return hold.Release(c.Session, ih, hold.Kubelet)
}

func updateMember(k *node.Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "update-member", Host: ih.Name,
		Do: func(ctx context.Context) error {
			ctx, cancel := timing.WithTimeout(ctx, etcd.PreGateBudget, timing.SurveyTrips)
			defer cancel()
			return k.Etcd.SetPeerURL(ctx, ih.Name, layout.PeerURL(ih))
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeMembership, Name: ih.Name, Text: "keeps its ID and its data, at " + layout.PeerURL(ih)}),
	}
}

// balancers updates the running ones first. Until the VIP's holder advertises to a new address, a keepalived
// there would take the VIP too. None starts before all are updated, since an interrupted run may have started some.
func (c *change) balancers(k *node.Kit, stopped []inventory.Host) phase.Stage {
	var running, held, starts, last []phase.Phase
	update := balancer.Update(k, k.Cluster.Balancers())
	if e := k.EndpointChange(); e != nil && e.Stage == state.EndpointMoving { // the files also bring its new VIP
		update = phase.Stage{}
		for _, stage := range balancer.Stages(k) {
			update.Phases = append(update.Phases, stage.Phases...)
		}
	}
	for i, p := range update.Phases {
		if ih, _ := c.Cluster.HostByName(p.Host); p.Name == "balancer" && hold.HasKeepalived(c.Cluster, ih) && slices.Contains(inventory.HostNames(stopped), p.Host) {
			start := hold.Release(k.Session, ih, hold.Keepalived)
			start.Gate, p.Gate = p.Gate, nil
			held, starts = append(held, p), append(starts, start)
		} else if p.Name == "retire" || p.Name == "forget" { // the old holders go when their heirs run, and perhaps before any API server does
			p.Gate = nil
			last = append(last, p)
		} else {
			if _, out := c.Admission().AbsenceOf(p.Host); out { // an interrupted maintenance may hold its keepalived
				update.Phases[i].Gate = nil
			}
			running = append(running, update.Phases[i])
		}
	}
	if len(held) == 0 && k.Cluster.BalancesLocally() { // others go in turn, and one that is left out must not end the turns
		return update
	}
	return phase.Chain(slices.Concat(running, held, starts, last)...)
}

func prove(k *node.Kit, ih inventory.Host) phase.Phase {
	p := phase.Phase{Name: "prove", Host: ih.Name, Gate: hold.Serves(k.Session, ih), GateTimeout: timing.RestartTimeout}
	if k.Cluster.Balances(ih) {
		p.Gate = append(p.Gate, balancer.OneVIPHolder(k))
	}
	return unlessSick(k, ih, p)
}

// unlessSick leaves the masters to their own gates: the run cannot do without them.
func unlessSick(k *node.Kit, ih inventory.Host, p phase.Phase) phase.Phase {
	if isMaster(ih) {
		return p
	}
	return gate.UnlessSick(k.Session, ih, p)
}

// podNetwork restarts the cluster's own pods that use the network of these hosts. They take their address from
// the Node when they start, so that must have the new one first.
func podNetwork(k *node.Kit, hosts []inventory.Host) []phase.Stage {
	nodes := slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return ih.Role == inventory.RoleLoadBalancer })
	if len(nodes) == 0 {
		return nil
	}
	names, agents := inventory.HostNames(nodes), podnetwork.AfterRestore(k.Session)
	restart := phase.Phase{
		Name: "restart-pods",
		Do: func(ctx context.Context) (err error) {
			for _, namespace := range repoint.Namespaces {
				err = errors.Join(err, podnetwork.DeletePods(ctx, k.Session, namespace, func(p corev1.Pod) bool { return usesHostNetwork(p, names) }))
			}
			return err
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: "kube-proxy and the pod network", Text: "on " + strings.Join(names, ", ")}),
	}
	pins := podnetwork.PinIPv6(k.Session)
	if migratesNetwork(k.Session) {
		pins, agents = nil, nil
	}
	for i := range pins {
		pins[i].After, pins[i].Foresee = []string{"restart-pods"}, nil
	}
	writes := slices.Concat([]phase.Phase{restart}, pins, agents)
	for i, p := range writes {
		writes[i] = spare.DespiteWebhooks(k.Session, p)
	}
	return []phase.Stage{k.InParallel(nodes, nodeHasAddress), phase.Chain(writes...)}
}

// verifyPods leaves the pod network to an interrupted migrate network.
func (c *change) verifyPods(s *session.Session) phase.Phase {
	p := podnetwork.VerifyPods(s)
	p.Gate, p.GateTimeout = append([]phase.Check{daemonsRun(s, inventory.HostNames(c.where(movedHost.due)))}, p.Gate...), timing.RestartTimeout
	if migratesNetwork(s) {
		p.Gate = nil
	}
	return p
}

func migratesNetwork(s *session.Session) bool {
	return s.Admission().Has(gatekeeper.AddIPv6) || s.Admission().Has(gatekeeper.MoveToCilium)
}

// daemonsRun keeps the proof of the pod network from passing through pods that are about to end.
func daemonsRun(s *session.Session, nodes []string) phase.Check {
	return phase.Check{Name: "the restarted pods", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		for _, namespace := range repoint.Namespaces {
			list, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				return err
			}
			for _, p := range list.Items {
				if usesHostNetwork(p, nodes) && s.LeftOut()[p.Spec.NodeName] == nil && !workload.Ready(&p) {
					return fmt.Errorf("%s/%s on %s is not ready", p.Namespace, p.Name, p.Spec.NodeName)
				}
			}
		}
		return nil
	})}
}

func usesHostNetwork(p corev1.Pod, nodes []string) bool {
	owner := metav1.GetControllerOf(&p)
	return p.Spec.HostNetwork && owner != nil && owner.Kind == "DaemonSet" && slices.Contains(nodes, p.Spec.NodeName)
}

func nodeHasAddress(k *node.Kit, ih inventory.Host) phase.Phase {
	has := phase.Check{Name: "Node " + ih.Name + " to have its new address", Run: k.WithAPI(func(ctx context.Context, client *kube.Client) error {
		n, err := client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
		wanted := corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ih.IP().String()}
		if err == nil && kubeletflags.NodeAddress(ih) == ih.IP() && !slices.Contains(n.Status.Addresses, wanted) {
			return fmt.Errorf("it has %v", n.Status.Addresses)
		}
		return err
	})}
	return unlessSick(k, ih, phase.Phase{Name: "node", Host: ih.Name, Gate: []phase.Check{has}, GateTimeout: timing.RestartTimeout})
}
