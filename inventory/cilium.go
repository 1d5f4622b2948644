package inventory

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// DefaultCiliumVersion is the release whose chart and images are pinned.
const DefaultCiliumVersion = ciliumMinor + ".6"

// ciliumMinor is the one whose chart values ha-install knows.
const ciliumMinor = "1.20"

// Cilium holds the settings of that pod network.
type Cilium struct {
	// A patch of Cilium 1.20, such as 1.20.4. Only the default's sums are pinned. Default: that of the
	// bundle, or else 1.20.6.
	Version string `json:"version,omitempty"`
	// Whether Cilium does the work of kube-proxy, which is then not installed. Default: false.
	KubeProxyReplacement bool `json:"kubeProxyReplacement,omitempty"`
	// Values for Cilium's Helm chart, merged over those of ha-install. Default: none.
	Values map[string]any `json:"values,omitempty"`
}

// Release returns the version to download, without a v.
func (c Cilium) Release() string {
	return strings.TrimPrefix(cmp.Or(c.Version, DefaultCiliumVersion), "v")
}

// Managed reports whether ha-install itself knows and installs the pod network.
func (c CNI) Managed() bool { return c.Plugin != CNIManifests && c.Plugin != CNINone }

// WithoutKubeProxy reports whether the pod network serves Services.
func (c CNI) WithoutKubeProxy() bool { return c.Cilium.KubeProxyReplacement }

const (
	ciliumPath      = "spec.network.cni.cilium"
	hintOwnCilium   = "remove it, or install Cilium as an addon with plugin: none"
	hintReplacement = "set " + ciliumPath + ".kubeProxyReplacement"
)

var (
	ciliumPatch = regexp.MustCompile(`^` + regexp.QuoteMeta(ciliumMinor) + `\.(0|[1-9][0-9]*)$`)
	ownedCilium = owned{
		{"kubeProxyReplacement", hintReplacement},
		{"k8sServiceHost", "remove it: Cilium gets the cluster's endpoint"},
		{"k8sServicePort", "remove it: Cilium gets the cluster's endpoint"},
		{"tunnelPort", "set spec.network.cni.port"},
		{"ipam.mode", "remove it: each Node has its part of spec.network.podCIDR"},
		{"ipv4.enabled", hintOwnCilium},
		{"ipv6.enabled", "set " + ipv6Path},
		{"image.tag", "set " + ciliumPath + ".version"},
		{"operator.image.tag", "set " + ciliumPath + ".version"},
		{"namespaceOverride", hintOwnCilium},
		{"nodeSelector", hintOwnCilium},
		{"cni.customConf", hintOwnCilium},
		{"cni.confPath", hintOwnCilium},
	}
)

func (v *validator) cilium(cni CNI) {
	if cni.Plugin != CNICilium {
		if v.Given(ciliumPath) {
			v.err(ciliumPath, "Cilium is not installed with plugin "+string(cni.Plugin), "set plugin: cilium, or remove it")
		}
		return
	}
	if !ciliumPatch.MatchString(cni.Cilium.Release()) {
		v.err(ciliumPath+".version", strictyaml.Quote(cni.Cilium.Version)+" is not a patch of Cilium "+ciliumMinor, "want one such as "+DefaultCiliumVersion)
	}
	v.ownedFields(ciliumPath+".values", cni.Cilium.Values, ownedCilium)
	v.ownedFields("spec.kubeadm.clusterConfiguration", v.c.Spec.Kubeadm.ClusterConfiguration, owned{{"proxy.disabled", hintReplacement}})
	for i, a := range v.c.Spec.Addons {
		if a.Name == string(CNICilium) {
			v.err(fmt.Sprintf("spec.addons[%d].name", i), "the pod network's Helm release has this name", "remove the addon, and move its values to "+ciliumPath+".values")
		}
	}
}
