package settings

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/templates"
)

// valueRules are the choices and ranges of ValidateKubeletConfiguration and NewMainKubelet. Zero
// selects the default, except behind a pointer.
func valueRules(d *kubeletv1beta1.KubeletConfiguration) []kubeletRule {
	within := func(field string, value, least, most int32) kubeletRule {
		return kubeletRule{field, value < least || value > most, fmt.Sprintf("want %d to %d", least, most)}
	}
	const many = 1 << 30
	maxAge, minAge := d.ImageMaximumGCAge.Duration, d.ImageMinimumGCAge.Duration
	rules := []kubeletRule{
		choice("cgroupDriver", d.CgroupDriver, "systemd", "cgroupfs"),
		choice("hairpinMode", d.HairpinMode, "promiscuous-bridge", "hairpin-veth", "none"),
		choice("topologyManagerScope", d.TopologyManagerScope, "container", "pod"),
		choice("configMapAndSecretChangeDetectionStrategy", string(d.ConfigMapAndSecretChangeDetectionStrategy), "Watch", "Cache", "Get"),
		choice("logging.format", d.Logging.Format, "text", "json"),
		within("port", d.Port, 0, 65535),
		within("readOnlyPort", d.ReadOnlyPort, 0, 65535),
		within("maxPods", d.MaxPods, 0, many),
		within("podsPerCore", d.PodsPerCore, 0, many),
		within("nodeLeaseDurationSeconds", d.NodeLeaseDurationSeconds, 0, many),
		within("oomScoreAdj", ptr.Deref(d.OOMScoreAdj, 0), -1000, 1000),
		{"address", d.Address != "" && net.ParseIP(d.Address) == nil, "want an IP address such as 0.0.0.0"},
		{"runOnce", d.RunOnce, "remove it"},
		{"systemCgroups", d.SystemCgroups != "" && d.CgroupRoot == "", "set cgroupRoot too"},
		{"reservedSystemCPUs", d.ReservedSystemCPUs != "" && d.SystemReservedCgroup+d.KubeReservedCgroup != "", "remove it, or systemReservedCgroup and kubeReservedCgroup"},
		{"imageMaximumGCAge", maxAge < 0 || maxAge > 0 && maxAge <= cmp.Or(minAge, 2*time.Minute), "want more than imageMinimumGCAge (default 2m)"},
		{"podLogsDir", d.PodLogsDir != "" && (!path.IsAbs(d.PodLogsDir) || path.Clean(d.PodLogsDir) != d.PodLogsDir), "want an absolute path without a final slash"},
	}
	for _, item := range d.EnforceNodeAllocatable {
		rules = append(rules, choice("enforceNodeAllocatable", item, "pods", "none", "system-reserved", "kube-reserved", "system-reserved-compressible", "kube-reserved-compressible"))
	}
	for field, reserved := range map[string]map[string]string{"kubeReserved": d.KubeReserved, "systemReserved": d.SystemReserved} {
		for _, name := range slices.Sorted(maps.Keys(reserved)) {
			rules = append(rules, keyChoice(field, name, "cpu", "memory", "ephemeral-storage", "pid"))
		}
	}
	return rules
}

// keyChoice is choice for a key of the map at field.
func keyChoice(field, key string, allowed ...string) kubeletRule {
	rule := choice(strictyaml.Child(field, key), key, allowed...)
	if near := strictyaml.Nearest(key, allowed); near != "" {
		rule.hint = "did you mean " + near + "?"
	}
	return rule
}

var evictionSignals = []string{"memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree",
	"containerfs.available", "containerfs.inodesFree", "allocatableMemory.available", "pid.available"}

// evictionRules are those of ParseThresholdConfig about signals and ranges. resourceRules has the others.
func evictionRules(d *kubeletv1beta1.KubeletConfiguration) (rules []kubeletRule) {
	const threshold = "want 0% to 100%, or a quantity above 0; 0% turns the signal off"
	for _, of := range []struct {
		field  string
		values map[string]string
		wrong  func(string) bool
		hint   string
	}{
		{"evictionHard", d.EvictionHard, outOfRange, threshold},
		{"evictionSoft", d.EvictionSoft, outOfRange, threshold},
		{"evictionSoftGracePeriod", d.EvictionSoftGracePeriod, func(s string) bool { return !parses(time.ParseDuration)(s) }, "want a duration such as 90s"},
		{"evictionMinimumReclaim", d.EvictionMinimumReclaim, func(s string) bool { return s == "0%" || !isQuantity(strings.TrimSuffix(s, "%")) }, "want a quantity, or a percentage above 0"},
	} {
		for _, signal := range slices.Sorted(maps.Keys(of.values)) {
			rules = append(rules, keyChoice(of.field, signal, evictionSignals...), kubeletRule{strictyaml.Child(of.field, signal), of.wrong(of.values[signal]), of.hint})
		}
	}
	return rules
}

// outOfRange reports a threshold that parses, and that the kubelet rejects.
func outOfRange(threshold string) bool {
	if number, percent := strings.CutSuffix(threshold, "%"); percent {
		n, err := strconv.ParseFloat(number, 64)
		return err == nil && (n < 0 || n > 100)
	}
	quantity, err := resource.ParseQuantity(threshold)
	return err == nil && quantity.Sign() <= 0
}

// kubeletFiles checks the files that every kubelet reads at its start. The installer brings only
// the cluster's CA to a node.
func (k *checker) kubeletFiles() {
	raw := k.cluster.Spec.Kubeadm.KubeletConfiguration
	authentication, _ := raw["authentication"].(map[string]any)
	x509, _ := authentication["x509"].(map[string]any)
	if file, _ := x509["clientCAFile"].(string); file != "" && path.Clean(file) != templates.PKIDir+"/ca.crt" && !k.cluster.IsAdopted() {
		k.strictAt(kubeletField+"authentication.x509.clientCAFile", "a kubelet does not start without this file, and only the cluster's CA lets the API server in",
			"remove it; for a host that has such a file with the cluster's CA in it, write kubeletArgs: [{name: client-ca-file, value: "+file+"}]")
	}
	if file, _ := raw["tlsCertFile"].(string); file != "" && path.Clean(file) != "/var/lib/kubelet/pki/kubelet.crt" && !k.cluster.IsAdopted() {
		k.warnAt(kubeletField+"tlsCertFile", "a kubelet does not start without this file, and the installer does not write it",
			"put it on every node first, or remove it: the cluster's CA signs each kubelet's certificate")
	}
}
