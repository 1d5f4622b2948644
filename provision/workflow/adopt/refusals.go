package adopt

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

func refusal(what, why, run string) error {
	return &failure.ConflictError{What: what, Why: why, Run: run}
}

const (
	keepItsTool = "keep using the tool that made it, or move its workloads to a new cluster"
	describe    = "ha-install adopt --from MASTER, and compare its output with the inventory"
	wouldBeLost = "the next upgrade would lose that"
)

// layoutRefusals rejects a cluster that no verb of ha-install could read.
func layoutRefusals(config kubeadm.Running) error {
	var all []error
	if dir := config.CertificatesDir; dir == "/etc/kubernetes/ssl" {
		all = append(all, refusal("this is Kubespray's layout: the certificates are in "+dir, "ha-install works with kubeadm's own directories", "keep using Kubespray"))
	} else if dir != "" && dir != templates.PKIDir {
		all = append(all, refusal("the certificates are in "+dir, "ha-install expects them in "+templates.PKIDir, keepItsTool))
	}
	if config.Etcd.External != nil {
		all = append(all, refusal("etcd is external", "ha-install runs etcd as a static pod on each master", keepItsTool))
	} else if local := config.Etcd.Local; local != nil && local.DataDir != "" && local.DataDir != templates.EtcdDataDir {
		all = append(all, refusal("etcd's data is in "+local.DataDir, "ha-install expects it in "+templates.EtcdDataDir,
			"mount it there and change dataDir, one master at a time"))
	}
	if !supportedFamilies(config.Networking.PodSubnet, config.Networking.ServiceSubnet) {
		all = append(all, refusal("the cluster has both families, but not IPv6 as the second of both its pod and its service networks",
			"ha-install supports IPv4, IPv6, and dual stack with IPv4 first", keepItsTool))
	}
	return phase.Join(all...)
}

// supportedFamilies takes kubeadm's lists of networks. That of the pods may be empty.
func supportedFamilies(pods, services string) bool {
	firstPods, morePods, _ := strings.Cut(pods, ",")
	firstServices, moreServices, _ := strings.Cut(services, ",")
	if strings.Contains(firstServices, ":") {
		return morePods+moreServices == "" && !strings.Contains(pods, ".")
	}
	return !strings.Contains(firstPods, ":") && (pods == "" || (morePods == "") == (moreServices == ""))
}

// refusals returns everything that keeps the inventory from taking the cluster over.
func (e *examination) refusals() []error {
	all := e.membershipRefusals()
	if len(e.unmarked(inventory.RoleControlPlane)) > 0 {
		all = slices.Concat(all, e.configRefusals(), e.secretsRefusals())
	}
	// The same refusal of several hosts is said once.
	var refusals []failure.ConflictError
	hosts := map[failure.ConflictError][]string{}
	for _, f := range e.nodes() {
		for _, r := range e.hostRefusals(f) {
			if hosts[r] = append(hosts[r], f.Name); len(hosts[r]) == 1 {
				refusals = append(refusals, r)
			}
		}
	}
	for _, r := range refusals {
		all = append(all, refusal(strings.Join(hosts[r], ", ")+": "+r.What, r.Why, r.Run))
	}
	return all
}

func (e *examination) membershipRefusals() (all []error) {
	for _, n := range e.stored.nodes {
		ih, listed := e.cluster.HostByName(n.Name)
		if master := kube.IsControlPlane(&n); master && !listed || listed && master != (ih.Role == inventory.RoleControlPlane) {
			all = append(all, refusal("the inventory lacks the Node "+n.Name+", or has it in another role", "ha-install must know every master", describe))
		}
	}
	for _, ih := range e.cluster.ControlPlanes() {
		if f := e.hosts[ih.Name]; f == nil && len(e.unmarked(inventory.RoleControlPlane)) > 0 || len(e.masters()) == 0 {
			all = append(all, refusal(ih.Name+" is not a running master", "adopt takes the cluster as it is", "remove it from the inventory; add it afterwards, with ha-install apply INVENTORY"))
		}
	}
	return all
}

func (e *examination) configRefusals() (all []error) {
	config, wanted := e.stored.config, e.cluster.Spec.Kubernetes.Version
	if config.ControlPlaneEndpoint == "" {
		return []error{refusal("the cluster has no controlPlaneEndpoint", "without a shared address, kubeadm lets no other master join",
			"kubectl -n kube-system edit configmap kubeadm-config, and add one that the API servers' certificates name")}
	}
	if config.KubernetesVersion != wanted {
		all = append(all, refusal(fmt.Sprintf("the cluster runs %s, the inventory has %s", config.KubernetesVersion, wanted), "adopt changes no version",
			"set spec.kubernetes.version: "+config.KubernetesVersion+", and upgrade afterwards"))
	}
	for _, m := range []struct {
		name, group string
		running     []byte
	}{{"kubeadm-config", "", e.stored.cluster}, {"kubelet-config", kubeadm.KubeletGroup, e.stored.kubelet}, {"kube-proxy", kubeadm.KubeProxyGroup, e.stored.proxy}} {
		if m.running == nil {
			continue
		}
		lacking, err := kubeadm.Lacking(e.cluster, m.group, m.running)
		if err != nil {
			all = append(all, fmt.Errorf("ConfigMap %s: %w", m.name, err))
		}
		// The manifests and certificates show these, and count for more.
		paths := slices.DeleteFunc(drift.FieldPaths("", lacking), func(p string) bool {
			return m.group == "" && (strings.Contains(p, ".extra") || p == "apiServer.certSANs")
		})
		if len(paths) > 0 {
			all = append(all, refusal("ConfigMap "+m.name+" has settings that the inventory lacks: "+strings.Join(paths, ", "), wouldBeLost, describe))
		}
	}
	return all
}

func (e *examination) secretsRefusals() (all []error) {
	var first *foundHost
	for _, f := range e.masters() {
		switch {
		case errors.Is(f.secretsErr, state.ErrNotOurs): // hostRefusals says so
		case f.secretsErr != nil:
			all = append(all, refusal(f.Name+": the CA set or the encryption file is not usable: "+f.secretsErr.Error(),
				"ha-install signs the certificates of new masters, and gives them the same keys", "copy the missing files from another master; an external CA cannot be adopted"))
		case first == nil:
			first = f
		default:
			all = append(all, node.RequireSameSecrets(first.Name, f.Name, first.secrets, f.secrets))
		}
	}
	return slices.DeleteFunc(all, func(err error) bool { return err == nil })
}

func (e *examination) hostRefusals(f *foundHost) (all []failure.ConflictError) {
	refuse := func(what, why, run string) { all = append(all, failure.ConflictError{What: what, Why: why, Run: run}) }
	c := e.cluster
	i := slices.IndexFunc(e.stored.nodes, func(n corev1.Node) bool { return n.Name == f.Name })
	switch owner := f.Marker.Cluster; {
	case owner == c.Metadata.Name:
		return nil
	case owner != "":
		refuse("ha-install runs this host already, in the cluster "+owner, "a host belongs to one cluster", "use that cluster's inventory")
		return all
	case i < 0:
		refuse("the cluster has no Node of this name", "a host's name in the inventory is its Node's", describe)
		return all
	}
	if runtime := e.stored.nodes[i].Status.NodeInfo.ContainerRuntimeVersion; runtime != "" && !strings.HasPrefix(runtime, "containerd:") {
		refuse("the container runtime is "+runtime, "ha-install loads images into containerd", "move the node to containerd, or leave it out of the inventory")
	}
	switch packaged := f.said("packaged") != ""; {
	case c.Spec.Adopted.Packages && !packaged:
		refuse("the kubelet is not from a package", "spec.adopted.packages upgrades it with apt or dnf", "set spec.adopted.packages: false")
	case !c.Spec.Adopted.Packages && c.Spec.Software.Source != inventory.SourceInstalled && f.said("start") != templates.KubeletArguments:
		refuse("the kubelet's unit has its own arguments: "+f.said("start"), wouldBeLost, "move them to KUBELET_EXTRA_ARGS in /etc/default/kubelet")
	}
	if lacking, err := kubeadm.Lacking(c, kubeadm.KubeletGroup, f.kubeletConfig); err != nil || len(lacking) > 0 {
		refuse("the kubelet's config.yaml has settings that the inventory lacks: "+strings.Join(drift.FieldPaths("", lacking), ", ")+errorText(err), wouldBeLost,
			"copy them to spec.kubeadm.kubeletConfiguration, for all nodes; or to flags in /etc/default/kubelet")
	}
	if f.Role == inventory.RoleControlPlane {
		all = append(all, masterRefusals(c, f)...)
	}
	return all
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func masterRefusals(c *inventory.Cluster, f *foundHost) (all []failure.ConflictError) {
	refuse := func(what, why, run string) { all = append(all, failure.ConflictError{What: what, Why: why, Run: run}) }
	for _, arg := range f.kubeletArgs() {
		if !slices.Contains(f.KubeletArgs, arg) {
			refuse("the kubelet has --"+arg.Name+"="+arg.Value+", which the host's kubeletArgs lack", wouldBeLost, describe)
		}
	}
	if names := f.addedSANs(c); len(names) > 0 {
		refuse("the API server's certificate has names that apiServer.certSANs lacks: "+strings.Join(names, ", "), wouldBeLost, describe)
	}
	version := c.Spec.Kubernetes.Version
	for _, component := range inventory.StaticPods {
		pod, there := f.pods[component]
		if !there {
			refuse("there is no static pod "+component, "ha-install runs all four on each master", keepItsTool)
		} else if image := pod.Spec.Containers[0].Image; component != "etcd" && !strings.HasSuffix(image, ":"+version) {
			refuse(component+" runs "+image+", not "+version, "an upgrade may be unfinished", "sudo kubeadm upgrade node")
		}
	}
	if is := f.said("kubeadm"); is != version {
		refuse("kubeadm is "+cmp.Or(is, "missing")+", not "+version, "it writes the manifests after a restore", "finish the upgrade, or install kubeadm "+version)
		return all
	}
	if f.editsErr != nil {
		refuse("kubeadm cannot render the inventory: "+f.editsErr.Error(), "adopt compares its manifests with the running ones", describe)
	}
	for _, component := range slices.Sorted(maps.Keys(f.edits)) {
		if parts := f.edits[component].Describe(); len(parts) > 0 {
			refuse(component+".yaml differs from the inventory's: "+strings.Join(parts, ", "), wouldBeLost,
				"make it the same on all masters, without changing kubeadm's addresses and ports; then "+describe)
		}
	}
	return all
}

// kubeletArgs returns the flags in kubeadm-flags.env that kubeadm would not write again by itself.
func (f *foundHost) kubeletArgs() (args []inventory.Arg) {
	flags := drift.ParseFlags(strings.Fields(f.said("flags")))
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		for _, value := range flags[name] {
			own := slices.Contains([]string{"container-runtime-endpoint", "hostname-override", "pod-infra-container-image", "register-with-taints"}, name)
			if !own && !(name == "node-ip" && value == f.NodeIPs()) {
				args = append(args, inventory.Arg{Name: name, Value: value})
			}
		}
	}
	return args
}

// addedSANs returns the names in the API server's certificate that the inventory would not give it.
func (f *foundHost) addedSANs(c *inventory.Cluster) []string {
	service := "kubernetes.default.svc"
	given := append(kubeadm.ExtraSANs(c), f.Name, f.InternalAddress, c.Spec.Endpoint.Host,
		"kubernetes", "kubernetes.default", service, service+"."+c.Spec.Network.DNSDomain)
	if services, err := netip.ParsePrefix(c.Spec.Network.ServiceCIDR); err == nil {
		given = append(given, services.Addr().Next().String())
	}
	return slices.DeleteFunc(slices.Clone(f.sans), func(name string) bool { return slices.Contains(given, name) })
}

// notes returns what an operator should know, although it prevents nothing.
func (e *examination) notes() (notes []string) {
	if n := len(e.cluster.ControlPlanes()); n < controlplane.MinMastersToHarden {
		notes = append(notes, fmt.Sprintf("upgrade and certs renew need three masters, or --accept-outage for an only master; the cluster has %d", n))
	}
	for _, n := range e.stored.nodes {
		if _, listed := e.cluster.HostByName(n.Name); !listed {
			notes = append(notes, n.Name+" is not in the inventory, and is left alone")
		}
	}
	var own []string
	for _, f := range e.masters() {
		own = slices.Concat(own, f.says["unit"], slices.DeleteFunc(slices.Clone(f.says["manifest"]), func(file string) bool {
			return slices.Contains(inventory.StaticPods, strings.TrimSuffix(file, ".yaml"))
		}))
	}
	if slices.Sort(own); len(own) > 0 {
		notes = append(notes, "the masters also run "+strings.Join(slices.Compact(own), ", ")+": ha-install leaves that alone, and a new or replaced master does not get it")
	}
	if masters := e.masters(); len(masters) > 0 && masters[0].secrets != nil {
		var paths []string
		for _, file := range masters[0].secrets.Carried {
			paths = append(paths, file.Path)
		}
		if len(paths) > 0 {
			notes = append(notes, "new masters, and backups with keys, get "+strings.Join(paths, ", "))
		}
		if strings.Contains(string(masters[0].secrets.Encryption), "- kms:") {
			notes = append(notes, "Secrets are encrypted by a KMS plugin: install it on a new master before that joins")
		}
	}
	return notes
}
