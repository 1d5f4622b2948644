package settings

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
)

const kubeletProgram = "kubelet"

// eachKubeletFlag calls check with the flags of all hosts. Kubernetes reads _ in a name as -.
func (k *checker) eachKubeletFlag(check func(at string, h inventory.Host, arg inventory.Arg)) {
	for i, h := range k.cluster.Spec.Hosts {
		for j, arg := range h.KubeletArgs {
			check(fmt.Sprintf("spec.hosts[%d].kubeletArgs[%d]", i, j), h, inventory.Arg{Name: strings.ReplaceAll(arg.Name, "_", "-"), Value: arg.Value})
		}
	}
	k.strict, k.warnings = once(k.strict), once(k.warnings) // hosts share the flags of their group
}

// knownKubeletFlag compares a flag with the release's catalog.
func (k *checker) knownKubeletFlag(at string, _ inventory.Host, arg inventory.Arg) {
	if k.catalog == nil {
		return
	}
	switch kind, known := k.catalog.Flags[kubeletProgram][arg.Name]; {
	case !known:
		k.strictAt(at, fmt.Sprintf("the kubelet of Kubernetes 1.%d has no flag %q, and does not start with it", k.release.Minor(), arg.Name), "check its spelling, or remove it")
	case kinds[kind].valid != nil && !kinds[kind].valid(arg.Value):
		k.strictAt(at, "the kubelet cannot parse the value of "+arg.Name, "want "+kinds[kind].want)
	case arg.Name == "feature-gates" && k.release.Patch() <= k.catalog.Patch: // see gate
		for pair := range strings.SplitSeq(arg.Value, ",") {
			name, _, _ := strings.Cut(pair, "=")
			if _, known := k.catalog.Gates[name]; !known && name != "" {
				k.strictAt(at, fmt.Sprintf("the kubelet of Kubernetes 1.%d has no feature gate %q, and does not start with it", k.release.Minor(), name), "check its spelling, or remove it")
			}
		}
	}
}

// consistentKubeletFlag warns of a flag that overrides another part of the inventory.
func (k *checker) consistentKubeletFlag(at string, h inventory.Host, arg inventory.Arg) {
	name := strings.ReplaceAll(arg.Name, "-", "")
	for field, value := range k.cluster.For(h).Spec.Kubeadm.KubeletConfiguration {
		if kind := reflect.ValueOf(value).Kind(); strings.EqualFold(field, name) && kind != reflect.Map && kind != reflect.Slice && fmt.Sprint(value) != arg.Value {
			k.warnAt(at, "this flag overrides kubeletConfiguration."+field+", which has another value", "set that field for the host or its group instead")
		}
	}
	if arg.Name == "node-labels" {
		for pair := range strings.SplitSeq(arg.Value, ",") {
			key, value, _ := strings.Cut(pair, "=")
			if own, set := h.Labels[key]; set && own != value || key == corev1.LabelTopologyZone && h.Zone != "" && h.Zone != value {
				k.warnAt(at, "the inventory gives the host another value for the label "+key, "remove it from this flag")
			}
		}
	}
	k.fitsNetwork(at, name, arg.Value)
}

// consistentKubeletFields is consistentKubeletFlag for the kubelet's configuration.
func (k *checker) consistentKubeletFields() {
	for _, field := range []string{"clusterDomain", "clusterDNS", "maxPods"} {
		if value, set := k.cluster.Spec.Kubeadm.KubeletConfiguration[field]; set {
			k.fitsNetwork(kubeletField+field, strings.ToLower(field), strings.Trim(fmt.Sprint(value), "[]"))
		}
	}
}

// podsInSubnet is what the /24 of a node has left beside its gateway.
const podsInSubnet = 253

// fitsNetwork takes a setting's name in lower case, without dashes.
func (k *checker) fitsNetwork(at, name, value string) {
	network := k.cluster.Spec.Network
	switch name {
	case "clusterdomain":
		if strings.TrimSuffix(value, ".") != network.DNSDomain {
			k.warnAt(at, "pods would search another domain than "+network.DNSDomain+", which the cluster's DNS serves", "remove it, and set spec.network.dnsDomain")
		}
	case "clusterdns":
		if a, err := netip.ParseAddr(value); err == nil && a.IsGlobalUnicast() && !slices.ContainsFunc(strings.Split(network.ServiceCIDRs(), ","), func(cidr string) bool {
			services, _ := netip.ParsePrefix(cidr) // the inventory's own validation reports it
			return services.Contains(a)
		}) {
			k.warnAt(at, "this address is outside the Services' network "+network.ServiceCIDRs(), "remove it, unless a DNS server of your own listens there")
		}
	case "maxpods":
		ownMask := slices.ContainsFunc(k.cluster.Spec.Kubeadm.ExtraArgs(controllerManager.field), func(arg inventory.Arg) bool { return strings.HasPrefix(arg.Name, "node-cidr-mask-size") })
		if n, _ := strconv.Atoi(value); n > podsInSubnet && network.CNI.Managed() && strings.Contains(network.PodCIDRs(), ".") && !ownMask {
			k.warnAt(at, fmt.Sprintf("a node's subnet has addresses for only %d pods", podsInSubnet), "lower it, or give the controller manager a smaller node-cidr-mask-size before the install")
		}
	}
}
