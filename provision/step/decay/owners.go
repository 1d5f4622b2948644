package decay

import (
	"context"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/templates/flannel"
)

var allOwners = []declared.Owner{declared.Agent, declared.Proxy, declared.Firewall, declared.DNS}

// daemon is the DaemonSet of an owner.
type daemon struct {
	title           string // as texts write it
	namespace, name string
	labels          labels.Set
	configMap       string // in its namespace; "" if none has a say in its items
}

func daemonOf(c *inventory.Cluster, o declared.Owner) daemon {
	const system = metav1.NamespaceSystem
	switch t := netplugin.Of(c).Traits(); {
	case o == declared.Proxy:
		return daemon{kube.KubeProxy, system, kube.KubeProxy, podnetwork.ProxyLabels(), kube.KubeProxy}
	case o == declared.Firewall:
		return daemon{"the network policy pod", system, netpolicy.Name, netpolicy.Labels(), ""}
	case o == declared.DNS:
		return daemon{"the DNS pod", system, clusterdns.DaemonSet, labels.Set{"k8s-app": clusterdns.Service}, kube.CoreDNS}
	case c.Spec.Network.CNI.Plugin == inventory.CNICilium:
		return daemon{t.Name, t.Agent.Namespace, t.Agent.Name, labels.Set{"k8s-app": t.Agent.Name}, cilium.ConfigMap}
	default:
		return daemon{t.Name, t.Agent.Namespace, t.Agent.Name, nil, ""}
	}
}

// pods returns those that are not being deleted, by node. node narrows the list unless it is "".
func (d daemon) pods(ctx context.Context, client *kube.Client, node string) (map[string]*corev1.Pod, error) {
	if d.name == "" { // the user's pod network
		return nil, nil
	}
	o := metav1.ListOptions{LabelSelector: d.labels.String()}
	if node != "" {
		o.FieldSelector = "spec.nodeName=" + node
	}
	list, err := client.CoreV1().Pods(d.namespace).List(ctx, o)
	if err != nil {
		return nil, err
	}
	all := map[string]*corev1.Pod{}
	for _, p := range list.Items {
		if by := metav1.GetControllerOf(&p); by != nil && by.Name == d.name && p.DeletionTimestamp == nil {
			all[p.Spec.NodeName] = &p
		}
	}
	return all, nil
}

// owner is what the API knows of one.
type owner struct {
	pods     map[string]*corev1.Pod
	settings map[string]string
}

// owners has those that were read. nil stands for owners that all run, with their default settings.
type owners map[declared.Owner]*owner

func readOwners(ctx context.Context, c *inventory.Cluster, client *kube.Client, of []declared.LiveGap) (owners, error) {
	known := owners{}
	var calls []func() error
	for _, g := range of {
		if known[g.Owner] != nil {
			continue
		}
		o, d := &owner{}, daemonOf(c, g.Owner)
		known[g.Owner] = o
		calls = append(calls, func() (err error) {
			o.pods, err = d.pods(ctx, client, "")
			return err
		}, func() (err error) {
			o.settings, err = d.settings(ctx, client)
			return err
		})
	}
	return known, together(calls...)
}

func (d daemon) settings(ctx context.Context, client *kube.Client) (map[string]string, error) {
	if d.configMap == "" {
		return nil, nil
	}
	m, err := client.CoreV1().ConfigMaps(d.namespace).Get(ctx, d.configMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return m.Data, nil
}

// ownerCounts says whether a node must have the items of a pod, which may be nil.
type ownerCounts func(*corev1.Pod, *corev1.Node, declared.Live) bool

func always(*corev1.Pod, *corev1.Node, declared.Live) bool { return true }

const (
	// A node is young for this long after its boot or its join. The API may still describe the pods from before.
	youth = 2 * time.Minute
	// A daemon gets setUp for its first work on a young node. On others, its earlier work outlives a restart.
	setUp, catchUp = 20 * time.Second, 5 * time.Second
	// Cilium's agent is ready before it has compiled its programs, and sets its routes up after that.
	ciliumCompiles = 40 * time.Second
)

// settled reports whether a pod has been ready for long enough to have done its work.
func settled(p *corev1.Pod, n *corev1.Node, l declared.Live) bool {
	if p == nil || !workload.Ready(p) {
		return false
	}
	since := readySince(p)
	working := l.Now.Sub(since)
	if p.Labels["k8s-app"] == cilium.DaemonSet {
		working -= ciliumCompiles
	}
	if l.Now.Sub(later(l.Booted, n.CreationTimestamp.Time)) >= youth {
		return working >= catchUp
	}
	return since.After(l.Booted) && working >= setUp
}

func readySince(p *corev1.Pod) time.Time {
	since := condition(p, corev1.PodReady).LastTransitionTime.Time
	for _, c := range p.Status.ContainerStatuses {
		if c.State.Running != nil {
			since = later(since, c.State.Running.StartedAt.Time)
		}
	}
	return since
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// condition returns the zero value if the pod has none of that type.
func condition(p *corev1.Pod, t corev1.PodConditionType) corev1.PodCondition {
	if i := slices.IndexFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == t }); i >= 0 {
		return p.Status.Conditions[i]
	}
	return corev1.PodCondition{}
}

// view is the cluster as it bears on the declaration of each node.
type view struct {
	known   owners
	nodes   []corev1.Node
	subnets map[string][]netip.Prefix // by Node
	waived  sets.Set[string]
}

func newView(c *inventory.Cluster, nodes []corev1.Node, known owners) view {
	v := view{known: known, nodes: nodes, subnets: map[string][]netip.Prefix{}, waived: sets.New[string]()}
	for i := range nodes {
		if isUp(&nodes[i]) {
			v.subnets[nodes[i].Name] = subnetsOf(c, &nodes[i])
		}
	}
	if agent := known[declared.Agent]; agent != nil && c.Spec.Network.CNI.Plugin == inventory.CNICilium {
		v.waived = waivedByCilium(agent.settings)
	}
	if dns := known[declared.DNS]; dns != nil && dns.settings["Corefile"] != "" && !strings.Contains(dns.settings["Corefile"], "/etc/resolv.conf") {
		v.waived.Insert(declared.DNSServers)
	}
	return v
}

// subnetsOf leaves out what flannel has not announced, such as IPv6 on a Node from an older backup.
func subnetsOf(c *inventory.Cluster, n *corev1.Node) (all []netip.Prefix) {
	for _, cidr := range n.Spec.PodCIDRs {
		subnet, err := netip.ParsePrefix(cidr)
		announcement := netplugin.Of(c).Traits().Annotation
		if announcement != "" && subnet.Addr().Is6() {
			announcement = flannel.AnnouncedIPv6
		}
		if err == nil && (announcement == "" || n.Annotations[announcement] != "") {
			all = append(all, subnet)
		}
	}
	return all
}

// waivedByCilium names the items that the inventory's values have turned off.
func waivedByCilium(settings map[string]string) sets.Set[string] {
	t, waived := netplugin.Cilium{}.Traits(), sets.New[string]()
	tunnels := settings["routing-mode"] == "tunnel"
	if !tunnels || settings["ipam"] != "kubernetes" {
		waived.Insert(declared.PeerRoutes)
	}
	if !tunnels || settings["tunnel-protocol"] != "vxlan" {
		waived.Insert(t.Tunnel)
	}
	if settings["install-iptables-rules"] == "false" {
		waived.Insert(declared.CiliumRules)
	}
	if path.Base(settings["write-cni-conf-when-ready"]) != path.Base(t.ConfigFile) {
		waived.Insert(t.ConfigFile)
	}
	return waived
}

var nftablesMode = regexp.MustCompile(`(?m)^mode: "?nftables`)

func (v view) wanted(n *corev1.Node, l declared.Live, counts ownerCounts) declared.Wanted {
	works := func(o declared.Owner, on *corev1.Node, counts ownerCounts) bool {
		return v.known == nil || v.known[o] != nil && counts(v.known[o].pods[on.Name], on, l)
	}
	w := declared.Wanted{Owners: sets.New[declared.Owner](), Subnets: v.subnets[n.Name], Peers: map[netip.Prefix]string{}, Waived: v.waived}
	for _, o := range allOwners {
		if works(o, n, counts) {
			w.Owners.Insert(o)
		}
	}
	if proxy := v.known[declared.Proxy]; proxy != nil {
		w.Nftables = nftablesMode.MatchString(proxy.settings["config.conf"])
	}
	for i := range v.nodes {
		if peer := &v.nodes[i]; peer != n && works(declared.Agent, peer, hasAnnounced) {
			for _, subnet := range v.subnets[peer.Name] {
				w.Peers[subnet] = peer.Name
			}
		}
	}
	return w
}

// hasAnnounced is settled for the agent of another node, of whose boot l says nothing.
func hasAnnounced(p *corev1.Pod, n *corev1.Node, l declared.Live) bool {
	return settled(p, n, declared.Live{Now: l.Now})
}
