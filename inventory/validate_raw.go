package inventory

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

func (v *validator) pki() {
	if v.Given("spec.pki.directory") && v.c.Spec.PKI.Directory == "" {
		v.err("spec.pki.directory", "an empty path", "want the directory of the CA files, or remove it to generate them")
	}
}

var checkName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9-]*$`)

func (v *validator) preflight() {
	first := map[string]string{}
	for i, name := range v.c.Spec.Preflight.IgnoreErrors {
		path := fmt.Sprintf("spec.preflight.ignoreErrors[%d]", i)
		earlier, twice := first[strings.ToLower(name)]
		switch {
		case v.HasError(path):
		case strings.EqualFold(name, "all"):
			v.err(path, "\"all\" would also hide fatal problems: files of another cluster, full disks, wrong clocks",
				"name the checks, as preflight prints them")
		case !checkName.MatchString(name):
			v.err(path, strictyaml.Quote(name)+" is not the name of a check", "want a name as preflight prints it, such as SystemVerification")
		case twice:
			v.warn(path, "the same as "+v.line(earlier), "remove one")
		default:
			first[strings.ToLower(name)] = path
		}
	}
}

// owned lists raw fields that ha-install generates, each with a hint on what to set instead.
type owned []struct{ path, instead string }

const (
	hintFixedVersion = "remove it: the installer writes only one version"
	hintFixedPath    = "remove it: the installer works with kubeadm's own directories"
)

var (
	ownedCluster = owned{
		{"apiVersion", hintFixedVersion},
		{"kind", hintFixedVersion},
		{"kubernetesVersion", "set spec.kubernetes.version"},
		{"clusterName", "set metadata.name"},
		{"controlPlaneEndpoint", "set spec.endpoint.host and spec.endpoint.port"},
		{"certificatesDir", hintFixedPath},
		{"caCertificateValidityPeriod", "bring your own CA with spec.pki.directory"},
		{"networking.podSubnet", "set spec.network.podCIDR"},
		{"networking.serviceSubnet", "set spec.network.serviceCIDR"},
		{"networking.dnsDomain", "set spec.network.dnsDomain"},
		{"etcd.external", "remove it: etcd runs on the control plane hosts"},
		{"etcd.local.dataDir", hintFixedPath},
	}
	ownedKubelet = owned{
		{"apiVersion", hintFixedVersion},
		{"kind", hintFixedVersion},
		{"clusterDomain", "set spec.network.dnsDomain"},
		{"staticPodPath", hintFixedPath},
		{"containerRuntimeEndpoint", hintFixedSocket},
	}
	ownedProxy = owned{
		{"apiVersion", hintFixedVersion},
		{"kind", hintFixedVersion},
		{"clusterCIDR", "set spec.network.podCIDR"},
	}
	ownedContainerd = owned{
		{"version", "remove it: the generated configuration is always version 3"},
		{"grpc.address", hintFixedSocket},
	}
)

const (
	hintFixedSocket = "remove it: kubelets, kubeadm and the installer use containerd's own socket"
	// With these a member that lost its data could serve an empty cluster of its own; the
	// installer sets them after the last join.
	hintMembership = "remove it: it decides whether a member may start a cluster of its own"
	hintEtcdURLs   = "remove it: the installer and the other members expect etcd at kubeadm's default addresses"
)

// ownedArgs lists the extraArgs that would conflict with generated settings, by
// ClusterConfiguration component, each with a hint.
var ownedArgs = []struct {
	component string
	instead   map[string]string
}{
	{"apiServer", map[string]string{
		"secure-port": "remove it: balancers and kubelets reach every API server at 6443", "advertise-address": "set internalAddress of the host",
		"etcd-servers": "remove it: each API server uses its local etcd member", "service-cluster-ip-range": "set spec.network.serviceCIDR",
	}},
	{"controllerManager", map[string]string{"cluster-cidr": "set spec.network.podCIDR", "service-cluster-ip-range": "set spec.network.serviceCIDR"}},
	{"scheduler", nil},
	{"etcd.local", map[string]string{
		"initial-cluster": hintMembership, "initial-cluster-state": hintMembership, "initial-cluster-token": hintMembership, "force-new-cluster": hintMembership,
		"name": "remove it: it identifies each member", "data-dir": hintFixedPath,
		"listen-client-urls": hintEtcdURLs, "listen-peer-urls": hintEtcdURLs, "advertise-client-urls": hintEtcdURLs, "initial-advertise-peer-urls": hintEtcdURLs,
	}},
}

// raw reports fields that the installer owns. kubeadm validates the rest in the
// merged documents.
func (v *validator) raw() {
	k := v.c.Spec.Kubeadm
	v.ownedFields("spec.kubeadm.clusterConfiguration", k.ClusterConfiguration, ownedCluster)
	v.ownedFields("spec.kubeadm.kubeletConfiguration", k.KubeletConfiguration, ownedKubelet)
	v.ownedFields("spec.kubeadm.kubeProxyConfiguration", k.KubeProxyConfiguration, ownedProxy)
	v.ownedFields("spec.containerd", v.c.Spec.Containerd, ownedContainerd)

	for _, of := range ownedArgs {
		v.arguments("spec.kubeadm.clusterConfiguration", k.ClusterConfiguration, of.component+".extraArgs", of.instead)
	}
	if mode, there := k.KubeProxyConfiguration["mode"].(string); there && !slices.Contains(proxyModes, mode) {
		v.err("spec.kubeadm.kubeProxyConfiguration.mode", strictyaml.Quote(mode)+" is not known", "want one of "+strings.Join(proxyModes[1:], ", "))
	}
}

// proxyModes are kube-proxy's modes on Linux; "" selects its default.
var proxyModes = []string{"", "iptables", "ipvs", "nftables"}

// arguments reports extraArgs that the installer owns. It also reports names with
// leading dashes, because kubeadm adds those.
func (v *validator) arguments(path string, raw map[string]any, dotted string, instead map[string]string) {
	at, value := lookup(raw, path, dotted)
	args, _ := value.([]any)
	for i, item := range args {
		arg, _ := item.(map[string]any)
		name, _ := arg["name"].(string)
		v.argument(fmt.Sprintf("%s[%d].name", at, i), name, instead)
	}
}

func (v *validator) argument(path, name string, instead map[string]string) {
	if bare := strings.TrimLeft(name, "-"); bare != name {
		v.err(path, strictyaml.Quote(name)+" has dashes before it", "write "+bare)
	} else if hint := instead[name]; hint != "" {
		v.err(path, name+" is set by the installer", hint)
	}
}

// ownValues are the paths that never change. A configuration that somebody pastes often states them.
var ownValues = map[string]string{
	"certificatesDir":          "/etc/kubernetes/pki",
	"etcd.local.dataDir":       "/var/lib/etcd",
	"staticPodPath":            "/etc/kubernetes/manifests",
	"containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
	"grpc.address":             "/run/containerd/containerd.sock",
}

// IsOwnValue reports whether a raw field that ha-install sets has the value that it would set.
func IsOwnValue(field string, value any) bool {
	own, fixed := ownValues[field]
	return fixed && value == own
}

func (v *validator) ownedFields(path string, raw map[string]any, fields owned) {
	for _, field := range fields {
		kept := v.c.IsAdopted() && slices.Contains(adoptedFields, field.path)
		if here, value := lookup(raw, path, field.path); here != "" && !kept && !IsOwnValue(field.path, value) {
			v.err(here, field.path[strings.LastIndex(field.path, ".")+1:]+" is set by the installer", field.instead)
		}
	}
}

// lookup returns the full path and value of a dotted path in raw. The path is "" if it is absent.
func lookup(raw map[string]any, path, dotted string) (at string, value any) {
	first, rest, more := strings.Cut(dotted, ".")
	value, there := raw[first]
	if !there {
		return "", nil
	}
	at = strictyaml.Child(path, first)
	if !more {
		return at, value
	}
	inner, _ := value.(map[string]any)
	return lookup(inner, at, rest)
}

// Arg is one flag of a component.
type Arg struct {
	// The flag's name without dashes, such as cloud-provider.
	Name string `json:"name"`
	// The flag's value, such as external. Default: empty.
	Value string `json:"value,omitempty"`
}

// Volume is one item of a component's extraVolumes.
type Volume struct{ HostPath, MountPath, PathType string }

// ExtraVolumes is ExtraArgs for a component's extraVolumes.
func (k Kubeadm) ExtraVolumes(component string) []Volume {
	_, value := lookup(k.ClusterConfiguration, "", component+".extraVolumes")
	items, _ := value.([]any)
	volumes := make([]Volume, len(items))
	for i, item := range items {
		volume, _ := item.(map[string]any)
		volumes[i].HostPath, _ = volume["hostPath"].(string)
		volumes[i].MountPath, _ = volume["mountPath"].(string)
		volumes[i].PathType, _ = volume["pathType"].(string)
	}
	return volumes
}

// ExtraArgs returns the extraArgs of a ClusterConfiguration component ("apiServer",
// "etcd.local"), in order. Names and values that are not strings become "".
func (k Kubeadm) ExtraArgs(component string) []Arg {
	_, value := lookup(k.ClusterConfiguration, "", component+".extraArgs")
	items, _ := value.([]any)
	args := make([]Arg, len(items))
	for i, item := range items {
		arg, _ := item.(map[string]any)
		args[i].Name, _ = arg["name"].(string)
		args[i].Value, _ = arg["value"].(string)
	}
	return args
}
