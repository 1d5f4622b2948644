package inventory

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Adoption marks a cluster that kubeadm made. ha-install adds none of its own settings to it.
type Adoption struct {
	// Whether the hosts' apt or dnf upgrades kubeadm, kubelet and kubectl. Otherwise ha-install sends its
	// own files. Default: false.
	Packages bool `json:"packages,omitempty"`
	// Strategic merge patches of the static pods, by component, such as kube-apiserver. Default: none.
	Patches map[string]any `json:"patches,omitempty"`
}

// StaticPods are the components that run on every master.
var StaticPods = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}

// adoptedFields are the installer's own fields that an adopted cluster keeps.
var adoptedFields = []string{"clusterName", "caCertificateValidityPeriod"}

// IsAdopted reports whether kubeadm, not ha-install, made the cluster.
func (c *Cluster) IsAdopted() bool { return c.Spec.Adopted != nil }

func (v *validator) adoption() {
	spec := v.c.Spec
	if spec.Adopted == nil {
		return
	}
	if spec.LoadBalancer.Mode != BalancerExternal {
		v.err("spec.loadBalancer.mode", "an adopted cluster keeps its own balancer", "remove it, or write external")
	}
	if plugin := spec.Network.CNI.Plugin; plugin == CNIFlannel || plugin == CNICilium {
		v.err("spec.network.cni.plugin", "an adopted cluster keeps its own pod network", "remove it, or write none or manifests")
	}
	if len(spec.Authentication.JWT) > 0 {
		v.err("spec.authentication", "an adopted cluster keeps its own login settings", "set the API server's flags in spec.kubeadm.clusterConfiguration")
	}
	if spec.Adopted.Packages && spec.Software.Source == SourceInstalled {
		v.err("spec.adopted.packages", "with software source installed, you upgrade the packages yourself", "remove one of the two")
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Adopted.Patches)) {
		path := strictyaml.Child("spec.adopted.patches", name)
		if _, object := spec.Adopted.Patches[name].(map[string]any); !slices.Contains(StaticPods, name) {
			v.err(path, strictyaml.Quote(name)+" is not a static pod", "want one of "+strings.Join(StaticPods, ", "))
		} else if !object {
			v.err(path, "not a patch", "want fields of a Pod, such as spec")
		}
	}
}

// ownedKubeletArgs are the kubelet's flags that other fields set.
var ownedKubeletArgs = map[string]string{"hostname-override": "set the host's name", "container-runtime-endpoint": hintFixedSocket}

func (v *validator) kubeletArgs(path string, args []Arg) {
	for i, arg := range args {
		if at := fmt.Sprintf("%s[%d].name", path, i); v.required(at, arg.Name, "want the name of a flag, such as cloud-provider") {
			v.argument(at, arg.Name, ownedKubeletArgs)
		}
	}
}

// IsOwnedArg reports whether an inventory may not set this flag of a ClusterConfiguration
// component ("apiServer", "etcd.local").
func IsOwnedArg(component, name string) bool {
	for _, of := range ownedArgs {
		if of.component == component && of.instead[name] != "" {
			return true
		}
	}
	return false
}
