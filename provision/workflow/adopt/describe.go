package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// Source is one master of the cluster to describe. The other hosts are reached in the same way.
type Source struct {
	Address string
	SSH     inventory.SSH
	Dial    session.Dial
}

// Description is an inventory of a running cluster.
type Description struct {
	Inventory []byte
	// Obstacles is what keeps the cluster from being adopted. Read-only verbs work regardless.
	Obstacles []error
	Notes     []string
}

// Describe reads a cluster and writes its inventory. It changes nothing. Edits that all
// masters share become settings of the inventory.
func Describe(ctx context.Context, from Source) (Description, error) {
	c, err := from.draft(ctx)
	if err != nil {
		return Description{}, err
	}
	s := session.Connect(ctx, c, "", from.Dial)
	defer s.Close()
	s.SetReadOnly()
	e, err := examine(ctx, s)
	if err != nil {
		return Description{}, errors.Join(s.RequireAll(), err)
	}
	if e.takeOverFindings(); ctx.Err() == nil {
		e, err = examine(ctx, s)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return Description{}, err
	}
	d := Description{Obstacles: e.refusals(), Notes: append(e.notes(), passingNotes(e.stored.nodes)...)}
	if err := s.RequireAll(); err != nil {
		d.Obstacles = []error{fmt.Errorf("%w\nrun: ha-install adopt --from again, once ssh reaches these hosts; their settings are missing", err)}
	}
	d.Inventory, err = write(c)
	return d, err
}

// draft describes the cluster as its API knows it.
func (from Source) draft(ctx context.Context) (*inventory.Cluster, error) {
	first := inventory.Host{Name: from.Address, Address: from.Address, Role: inventory.RoleControlPlane}
	h, err := from.Dial(ctx, &inventory.Cluster{Spec: inventory.Spec{SSH: from.SSH, Hosts: []inventory.Host{first}}}, first, "")
	if err != nil {
		return nil, err
	}
	defer h.Close()
	pods, err := readPods(ctx, h)
	if err != nil {
		return nil, err
	}
	kubeconfig, err := h.ReadFile(ctx, kubehost.AdminConf)
	api, there := pods["kube-apiserver"]
	if errors.Is(err, fs.ErrNotExist) || err == nil && !there {
		return nil, refusal(from.Address+" is not a master that kubeadm made", "it lacks "+kubehost.AdminConf+" or "+layout.APIServerManifest, "ha-install adopt --from MASTER")
	}
	if err != nil {
		return nil, err
	}
	flags := drift.ParseFlags(api.Spec.Containers[0].Command)
	if port := strings.Join(flags["secure-port"], ""); port != "" && port != layout.APIPort {
		return nil, refusal("the API server listens on port "+port, "ha-install expects "+layout.APIPort+" on every master", keepItsTool)
	}
	advertised := cmp.Or(strings.Join(flags["advertise-address"], ""), from.Address)
	client, err := kube.NewClientOver(timing.LinkOf(ctx), h, net.JoinHostPort(advertised, layout.APIPort), kubeconfig, func(context.Context) error { return session.ErrReadOnly })
	if err != nil {
		return nil, err
	}
	found, err := readStored(ctx, client)
	if err != nil {
		return nil, err
	}
	mirrors, err := client.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: "component=kube-apiserver"})
	if err != nil {
		return nil, err
	}
	return draftCluster(found, from.SSH, from.draftHosts(found.nodes, mirrors.Items, advertised), advertised)
}

// advertiseAnnotation is where kubeadm notes an API server's address and port.
const advertiseAnnotation = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"

// draftHosts lists the masters, then the workers. It reaches them by the kind of address that the source has.
func (from Source) draftHosts(nodes []corev1.Node, apiServers []corev1.Pod, advertised string) (hosts []inventory.Host) {
	kind := corev1.NodeInternalIP
	for _, n := range nodes {
		if (inventory.Host{Name: n.Name}).HasHostname(from.Address) {
			kind = corev1.NodeHostName
		} else if addressOf(n, corev1.NodeExternalIP) == from.Address {
			kind = corev1.NodeExternalIP
		}
	}
	for _, n := range nodes {
		ih := draftHost(n)
		for _, pod := range apiServers {
			address, _, err := net.SplitHostPort(pod.Annotations[advertiseAnnotation])
			if err == nil && pod.Spec.NodeName == n.Name && address != ih.InternalAddress {
				ih.KubeletArgs = []inventory.Arg{{Name: "node-ip", Value: ih.NodeIPs()}}
				ih.InternalAddress = address
			}
		}
		if ih.Address = cmp.Or(addressOf(n, kind), ih.InternalAddress); ih.InternalAddress == advertised {
			ih.Address = from.Address
		}
		hosts = append(hosts, ih)
	}
	slices.SortStableFunc(hosts, func(a, b inventory.Host) int { return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Name, b.Name)) })
	return hosts
}

// draftHost keeps the labels and taints that people set, so that a replacement gets them.
func draftHost(n corev1.Node) inventory.Host {
	ih := inventory.Host{Name: n.Name, InternalAddress: addressOf(n, corev1.NodeInternalIP), Role: inventory.RoleWorker, Labels: maps.Clone(n.Labels)}
	for _, a := range n.Status.Addresses {
		if a.Type == corev1.NodeInternalIP && strings.Contains(a.Address, ":") && a.Address != ih.InternalAddress {
			ih.IPv6Address = cmp.Or(ih.IPv6Address, a.Address)
		}
	}
	if kube.IsControlPlane(&n) {
		ih.Role, ih.Taints = inventory.RoleControlPlane, []inventory.Taint{}
	}
	maps.DeleteFunc(ih.Labels, func(key, _ string) bool {
		return setByKubernetes(key) || key == usualTaint.Key || isPassingLabel(n, key)
	})
	for _, t := range n.Spec.Taints {
		if !setByKubernetes(t.Key) && !isPassingTaint(t) {
			ih.Taints = append(ih.Taints, inventory.Taint{Key: t.Key, Value: t.Value, Effect: string(t.Effect)})
		}
	}
	if ih.Role == inventory.RoleControlPlane && slices.Equal(ih.Taints, []inventory.Taint{usualTaint}) {
		ih.Taints = nil
	}
	return ih
}

var usualTaint = inventory.Taint{Key: "node-role.kubernetes.io/control-plane", Effect: "NoSchedule"}

func setByKubernetes(key string) bool {
	domain, _, _ := strings.Cut(key, "/")
	return strings.HasSuffix(domain, "kubernetes.io") && domain != "node-role.kubernetes.io" && domain != "topology.kubernetes.io"
}

func addressOf(n corev1.Node, kind corev1.NodeAddressType) string {
	for _, a := range n.Status.Addresses {
		if a.Type == kind {
			return a.Address
		}
	}
	return ""
}

func draftCluster(found stored, ssh inventory.SSH, hosts []inventory.Host, advertised string) (*inventory.Cluster, error) {
	config := found.config
	address, port, err := net.SplitHostPort(kubeadm.WithDefaultPort(cmp.Or(config.ControlPlaneEndpoint, advertised)))
	if err != nil {
		return nil, fmt.Errorf("controlPlaneEndpoint: %w", err)
	}
	number, _ := strconv.Atoi(port) // the inventory's validation rejects 0
	name := cmp.Or(config.ClusterName, "kubernetes")
	network := inventory.Network{DNSDomain: config.Networking.DNSDomain}
	network.PodCIDR, network.IPv6.PodCIDR, _ = strings.Cut(config.Networking.PodSubnet, ",")
	network.ServiceCIDR, network.IPv6.ServiceCIDR, _ = strings.Cut(config.Networking.ServiceSubnet, ",")
	if !network.DualStack() { // a cloud provider reports all addresses of a host
		for i, ih := range hosts {
			for j, arg := range ih.KubeletArgs {
				ih.KubeletArgs[j].Value = strings.TrimSuffix(arg.Value, ","+ih.IPv6Address)
			}
			hosts[i].IPv6Address = ""
		}
	}
	text, err := write(&inventory.Cluster{Metadata: inventory.Metadata{Name: strings.ToLower(strings.NewReplacer(".", "-", "_", "-").Replace(name))}, Spec: inventory.Spec{
		Kubernetes: inventory.Kubernetes{Version: config.KubernetesVersion}, Endpoint: inventory.Endpoint{Host: address, Port: number},
		SSH: ssh, Hosts: hosts, Adopted: &inventory.Adoption{},
		Network: network,
		Kubeadm: inventory.Kubeadm{ClusterConfiguration: map[string]any{"clusterName": name}},
	}})
	if err != nil {
		return nil, err
	}
	c, _, err := inventory.Parse("the cluster's inventory", text)
	if err != nil {
		return nil, err
	}
	return c, takeOverConfigMaps(c, found)
}

// takeOverConfigMaps gives the inventory every setting that differs from kubeadm's defaults.
func takeOverConfigMaps(c *inventory.Cluster, found stored) error {
	own := &c.Spec.Kubeadm
	for _, m := range []struct {
		group   string
		running []byte
		into    *map[string]any
	}{{"", found.cluster, &own.ClusterConfiguration}, {kubeadm.KubeletGroup, found.kubelet, &own.KubeletConfiguration}, {kubeadm.KubeProxyGroup, found.proxy, &own.KubeProxyConfiguration}} {
		if m.running == nil {
			continue
		}
		lacking, err := kubeadm.Lacking(c, m.group, m.running)
		if err != nil {
			return err
		}
		*m.into = fields.Merge(*m.into, lacking)
	}
	dropOwned(own)
	return nil
}

// dropOwned removes what the inventory's validation would reject. The examination reports what is lost by that.
func dropOwned(own *inventory.Kubeadm) {
	for _, path := range drift.Sections {
		section := objectAt(own.ClusterConfiguration, path...)
		args, _ := section["extraArgs"].([]any)
		section["extraArgs"] = slices.DeleteFunc(args, func(arg any) bool {
			return inventory.IsOwnedArg(strings.Join(path, "."), fmt.Sprint(drift.Object(arg)["name"]))
		})
	}
	delete(own.KubeletConfiguration, "clusterDomain")
	delete(own.KubeletConfiguration, "staticPodPath")
	delete(own.KubeProxyConfiguration, "clusterCIDR")
	dropEmpty(own.ClusterConfiguration)
}

func dropEmpty(m map[string]any) {
	for key, value := range m {
		if inner, nested := value.(map[string]any); nested {
			dropEmpty(inner)
		}
		if v := reflect.ValueOf(value); (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0 {
			delete(m, key)
		}
	}
}

// takeOverFindings adds to the inventory what only the hosts know.
func (e *examination) takeOverFindings() {
	spec := &e.cluster.Spec
	spec.Adopted.Packages = !slices.ContainsFunc(e.nodes(), func(f *foundHost) bool { return f.said("packaged") == "" })
	for i, ih := range spec.Hosts {
		if f := e.hosts[ih.Name]; f != nil {
			spec.Hosts[i].KubeletArgs = append(slices.DeleteFunc(ih.KubeletArgs, func(arg inventory.Arg) bool { return slices.Contains(f.kubeletArgs(), arg) }), f.kubeletArgs()...)
		}
	}
	if shared, same := sharedBy(e.nodes(), func(f *foundHost) map[string]any {
		lacking, _ := kubeadm.Lacking(e.cluster, kubeadm.KubeletGroup, f.kubeletConfig) // hostRefusals reports the error
		return lacking
	}); same {
		spec.Kubeadm.KubeletConfiguration = fields.Merge(spec.Kubeadm.KubeletConfiguration, shared)
	}
	added := map[string]any{}
	var names []string
	for _, f := range e.masters() {
		names = append(names, f.addedSANs(e.cluster)...)
	}
	if slices.Sort(names); len(names) > 0 {
		objectAt(added, "apiServer")["certSANs"] = slices.Compact(names)
	}
	spec.Adopted.Patches = map[string]any{}
	for component, path := range drift.Sections {
		if shared, same := sharedBy(e.masters(), func(f *foundHost) drift.Edit { return f.edits[component] }); same {
			section := objectAt(added, path...)
			section["extraArgs"], section["extraVolumes"], spec.Adopted.Patches[component] = shared.Args, shared.Volumes, shared.Patch
		}
	}
	maps.DeleteFunc(spec.Adopted.Patches, func(_ string, patch any) bool { return len(drift.Object(patch)) == 0 })
	dropEmpty(added)
	spec.Kubeadm.ClusterConfiguration = fields.Merge(spec.Kubeadm.ClusterConfiguration, drift.Object(added))
	dropOwned(&spec.Kubeadm)
}

// sharedBy returns the value that all hosts have, if there is one.
func sharedBy[T any](hosts []*foundHost, of func(*foundHost) T) (shared T, same bool) {
	for i, f := range hosts {
		if value := of(f); i == 0 {
			shared = value
		} else if !reflect.DeepEqual(shared, value) {
			return shared, false
		}
	}
	return shared, len(hosts) > 0
}
