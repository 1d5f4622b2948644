// Package settings finds what passes kubeadm's validation and then stops a component:
// flags, kubelet fields and login settings. Like templates it is pure. Its e2e tests
// compare its verdicts with the real programs.
package settings

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const clusterField = "spec.kubeadm.clusterConfiguration"

// Check returns the settings that cannot work, and those that probably do not do what was
// meant, each with its place. It skips documents that kubeadm.CheckFields rejects.
func Check(c *inventory.Cluster) (refused, warnings []inventory.Issue) {
	release, err := templates.Release(c)
	if err != nil {
		return nil, nil // the inventory's own validation reports it
	}
	k := &checker{cluster: c, release: release, catalog: catalogOf(release)}
	doc, ok := mergedConfiguration(c)
	api := k.component(apiServer, doc.APIServer)
	k.jwt(api)
	if ok {
		api.check(commonFlags, servingFlags, loginFlags, authorizationFlags, admissionFlags, apiServerFlags, apiServerAddresses, volumeRules)
		k.component(controllerManager, doc.ControllerManager).check(commonFlags, servingFlags, electedFlags, controllerManagerFlags, volumeRules)
		k.component(scheduler, doc.Scheduler).check(commonFlags, servingFlags, electedFlags, volumeRules)
		k.component(etcd, doc.Etcd.Local).check(commonFlags, etcdFlags, etcdListeners)
	}
	k.forAllNodes(k.kubelet, k.consistentKubeletFields)
	k.eachKubeletFlag(k.consistentKubeletFlag)
	k.rawFields()
	if strings.HasPrefix(doc.EncryptionAlgorithm, "ML-DSA") { // kubeadm makes such keys from 1.38 on
		k.refuseAt(clusterField+".encryptionAlgorithm", "HAProxy could not verify API servers with ML-DSA keys on most distributions",
			"write an RSA or ECDSA algorithm, such as ECDSA-P256")
	}
	if c.Spec.Kubeadm.KubeProxyConfiguration["mode"] == "ipvs" {
		k.warnAt("spec.kubeadm.kubeProxyConfiguration.mode", "kube-proxy's ipvs mode is deprecated since Kubernetes 1.35, and will be removed in 1.40", "write mode: nftables")
	}
	return k.refused, k.warnings
}

// CheckStrictly returns the settings that a program ignores, or that stop it on most nodes. A cluster
// may run with them. So only the commands that roll settings out refuse them, and all others warn.
func CheckStrictly(c *inventory.Cluster) []inventory.Issue {
	k := &checker{cluster: c}
	k.rawFields()
	if release, err := templates.Release(c); err == nil {
		k.release, k.catalog = release, catalogOf(release)
		k.eachKubeletFlag(k.knownKubeletFlag)
	}
	return k.strict
}

// rawFields has the rules that need neither kubeadm's documents nor a catalog.
func (k *checker) rawFields() {
	k.forAllNodes(k.containerd, k.kubeletFiles, k.rawText)
	k.nodeAddresses()
	k.serviceProxy()
}

// serviceProxy finds a cluster in which nothing would route Services.
func (k *checker) serviceProxy() {
	proxy, _ := k.cluster.Spec.Kubeadm.ClusterConfiguration["proxy"].(map[string]any)
	if proxy["disabled"] != true || k.cluster.Spec.Network.CNI.Plugin != inventory.CNIFlannel || k.cluster.IsAdopted() {
		return
	}
	report := k.strictAt
	if len(k.cluster.Spec.Addons) > 0 { // one of them may be a proxy
		report = k.warnAt
	}
	report(clusterField+".proxy.disabled", "flannel does not replace kube-proxy, so no Service works unless an addon does",
		"remove it, or choose a pod network that replaces kube-proxy")
}

// forAllNodes runs checks with the common settings, and with those of each group or host that has its own.
func (k *checker) forAllNodes(checks ...func()) {
	whole := k.cluster
	for _, k.cluster = range append([]*inventory.Cluster{whole}, whole.NodeVariants()...) {
		for _, check := range checks {
			check()
		}
	}
	k.cluster = whole
	k.refused, k.warnings, k.strict = once(k.refused), once(k.warnings), once(k.strict)
}

// once drops the repetitions of an issue.
func once(issues []inventory.Issue) []inventory.Issue {
	seen := map[inventory.Issue]bool{}
	return slices.DeleteFunc(issues, func(issue inventory.Issue) bool {
		repeated := seen[issue]
		seen[issue] = true
		return repeated
	})
}

// checker collects the issues of one inventory.
type checker struct {
	cluster           *inventory.Cluster
	release           *version.Version
	catalog           *catalog // nil for a minor without one
	refused, warnings []inventory.Issue
	strict            []inventory.Issue // see CheckStrictly
}

func (k *checker) strictAt(path, message, hint string) {
	k.strict = append(k.strict, k.cluster.Issue(path, message, hint))
}

func (k *checker) refuseAt(path, message, hint string) {
	k.refused = append(k.refused, k.cluster.Issue(path, message, hint))
}

func (k *checker) warnAt(path, message, hint string) {
	issue := k.cluster.Issue(path, message, hint)
	issue.Warning = true
	k.warnings = append(k.warnings, issue)
}

// configuration is the part of kubeadm's ClusterConfiguration that is checked here.
type configuration struct {
	ImageRepository, EncryptionAlgorithm         string
	APIServer, ControllerManager, Scheduler, DNS section
	Etcd                                         struct{ Local section }
}

type section struct {
	ImageRepository, ImageTag string
	ExtraArgs                 []inventory.Arg
	ExtraVolumes              []volume
}

type volume struct {
	Name, MountPath string
	ReadOnly        bool
}

// mergedConfiguration has our settings and the inventory's, as kubeadm gets them.
func mergedConfiguration(c *inventory.Cluster) (doc configuration, ok bool) {
	text, err := kubeadm.ClusterConfiguration(c, false)
	ok = err == nil && yaml.Unmarshal(text, &doc) == nil
	return doc, ok
}
