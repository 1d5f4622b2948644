package settings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	cliflag "k8s.io/component-base/cli/flag"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
	kubeletapis "k8s.io/kubelet/pkg/apis"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const kubeletField = "spec.kubeadm.kubeletConfiguration."

// kubelet checks the fields that guides commonly set. The kubelet's own validation is not
// used: its verdict depends on the system and the cgroups of the machine that runs it.
func (k *checker) kubelet() {
	// The linked library knows this field, so kubeadm.CheckFields lets it pass.
	if _, set := k.cluster.Spec.Kubeadm.KubeletConfiguration["defaultPodSysctls"]; set && k.release.Minor() < 37 {
		k.refuseAt(kubeletField+"defaultPodSysctls", "a kubelet before Kubernetes 1.37 does not have this field", "remove it")
	}
	doc := &kubeletv1beta1.KubeletConfiguration{}
	if text, err := kubeadm.KubeletConfiguration(k.cluster); err != nil || yaml.Unmarshal(text, doc) != nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(doc.FeatureGates)) {
		k.gate(kubeletField+"featureGates."+name, name, doc.FeatureGates[name])
	}
	for _, rule := range slices.Concat(kubeletRules(doc), resourceRules(doc), valueRules(doc), evictionRules(doc), keyRules(k.cluster, doc)) {
		if rule.broken {
			k.refuseAt(kubeletField+rule.field, "the kubelet does not start with this", rule.hint)
		}
	}
	if ptr.Deref(doc.HealthzPort, 10248) != 10248 {
		k.refuseAt(kubeletField+"healthzPort", "the installer checks each kubelet at 127.0.0.1:10248", "remove it")
	}
	for _, field := range kubeadm.KubeletFieldsTooNew(k.cluster) {
		since := fmt.Sprint("1.", kubeadm.KubeletFieldSince(field))
		k.warnAt(kubeletField+field, "a kubelet before Kubernetes "+since+" does not have this field", "it takes effect with the upgrade to "+since)
	}
	if doc.ServerTLSBootstrap {
		k.warnAt(kubeletField+"serverTLSBootstrap", "kubectl logs and exec fail until each kubelet's certificate request is approved",
			"run an approver, or kubectl certificate approve NAME")
	}
}

type kubeletRule struct {
	field  string
	broken bool
	hint   string
}

func choice(field, value string, allowed ...string) kubeletRule {
	return kubeletRule{field, value != "" && !slices.Contains(allowed, value), "want one of " + strings.Join(allowed, ", ")}
}

// kubeletRules are mostly those of ValidateKubeletConfiguration.
func kubeletRules(d *kubeletv1beta1.KubeletConfiguration) []kubeletRule {
	_, ciphers := cliflag.TLSCipherSuites(d.TLSCipherSuites)
	high, low := ptr.Deref(d.ImageGCHighThresholdPercent, 85), ptr.Deref(d.ImageGCLowThresholdPercent, 80)
	return []kubeletRule{
		choice("tlsMinVersion", d.TLSMinVersion, cliflag.TLSPossibleVersions()...),
		choice("authorization.mode", string(d.Authorization.Mode), "Webhook", "AlwaysAllow"),
		choice("memorySwap.swapBehavior", d.MemorySwap.SwapBehavior, "NoSwap", "LimitedSwap"),
		choice("topologyManagerPolicy", d.TopologyManagerPolicy, "none", "best-effort", "restricted", "single-numa-node"),
		choice("cpuManagerPolicy", d.CPUManagerPolicy, "none", "static"),
		choice("memoryManagerPolicy", d.MemoryManagerPolicy, "None", "Static"),
		{"tlsCipherSuites", ciphers != nil, cipherHint},
		{"imageGCHighThresholdPercent", high <= low || high > 100, fmt.Sprintf("want it above imageGCLowThresholdPercent (%d), and 100 at most", low)},
		{"shutdownGracePeriod", d.ShutdownGracePeriod.Duration < d.ShutdownGracePeriodCriticalPods.Duration,
			fmt.Sprintf("set shutdownGracePeriodCriticalPods (%s) to %s or less", d.ShutdownGracePeriodCriticalPods.Duration, d.ShutdownGracePeriod.Duration)},
		{"shutdownGracePeriod", d.ShutdownGracePeriod.Duration > 0 && len(d.ShutdownGracePeriodByPodPriority) > 0, "remove it, or shutdownGracePeriodByPodPriority"},
		{"containerLogMaxFiles", ptr.Deref(d.ContainerLogMaxFiles, 5) < 2, "want 2 or more"},
		{"containerLogMaxSize", !isQuantity(cmp.Or(d.ContainerLogMaxSize, "0")), "want a quantity such as 50Mi"},
		{"maxParallelImagePulls", ptr.Deref(d.MaxParallelImagePulls, 1) > 1 && ptr.Deref(d.SerializeImagePulls, false), "set serializeImagePulls: false"},
	}
}

// keyRules read the inventory, because the documents of an older minor leave these fields out.
func keyRules(c *inventory.Cluster, d *kubeletv1beta1.KubeletConfiguration) (rules []kubeletRule) {
	const client, server = "clientCertificateKeyAlgorithm", "serverCertificateKeyAlgorithm"
	given := c.Spec.Kubeadm.KubeletConfiguration
	for _, field := range []string{client, server} {
		allowed := []string{"ECDSA-P256", "ECDSA-P384", "RSA-2048", "RSA-3072", "RSA-4096", "ML-DSA-44", "ML-DSA-65", "ML-DSA-87"}
		rules = append(rules, kubeletRule{field, given[field] != nil && !slices.Contains(allowed, fmt.Sprint(given[field])), "want one of " + strings.Join(allowed, ", ")})
	}
	postQuantum := strings.HasPrefix(fmt.Sprint(given[server]), "ML-DSA")
	return append(rules, kubeletRule{server, postQuantum && d.TLSMinVersion != "VersionTLS13", "set tlsMinVersion: VersionTLS13"})
}

var isQuantity = parses(resource.ParseQuantity)

// resourceRules are about reservations and evictions (NewContainerManager, ParseThresholdConfig).
func resourceRules(d *kubeletv1beta1.KubeletConfiguration) []kubeletRule {
	rules := []kubeletRule{
		{"enforceNodeAllocatable", slices.Contains(d.EnforceNodeAllocatable, "system-reserved") && d.SystemReservedCgroup == "", "set systemReservedCgroup"},
		{"enforceNodeAllocatable", slices.Contains(d.EnforceNodeAllocatable, "kube-reserved") && d.KubeReservedCgroup == "", "set kubeReservedCgroup"},
		{"cpuManagerPolicy", d.CPUManagerPolicy == "static" && cmp.Or(d.KubeReserved["cpu"], d.SystemReserved["cpu"], d.ReservedSystemCPUs) == "", "reserve CPU too: kubeReserved: {cpu: 200m}"},
		{"memoryManagerPolicy", d.MemoryManagerPolicy == "Static" && len(d.ReservedMemory) == 0, "set reservedMemory"},
	}
	for field, amounts := range map[string]map[string]string{"kubeReserved": d.KubeReserved, "systemReserved": d.SystemReserved, "evictionHard": d.EvictionHard, "evictionSoft": d.EvictionSoft} {
		for _, name := range slices.Sorted(maps.Keys(amounts)) {
			amount := amounts[name]
			if strings.HasPrefix(field, "eviction") {
				amount = strings.TrimRight(amount, "%")
			}
			rules = append(rules, kubeletRule{field, !isQuantity(amount), "want a quantity for " + name + ", such as 500Mi or 200m"})
		}
	}
	for _, signal := range slices.Sorted(maps.Keys(d.EvictionSoft)) {
		off := d.EvictionSoft[signal] == "0%" || d.EvictionSoft[signal] == "100%"
		rules = append(rules, kubeletRule{"evictionSoft", !off && d.EvictionSoftGracePeriod[signal] == "", "set evictionSoftGracePeriod for " + signal})
	}
	return rules
}

// forbiddenLabel returns the first label of --node-labels that only an administrator may set, or "".
func forbiddenLabel(arg inventory.Arg) string {
	for pair := range strings.SplitSeq(arg.Value, ",") {
		key, _, _ := strings.Cut(pair, "=")
		reserved := strings.Contains("."+key, ".kubernetes.io/") || strings.Contains("."+key, ".k8s.io/")
		if arg.Name == "node-labels" && reserved && !kubeletapis.IsKubeletLabel(key) {
			return key
		}
	}
	return ""
}
