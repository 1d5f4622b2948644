package kubeadm

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	enablePlugins  = "enable-admission-plugins"
	disablePlugins = "disable-admission-plugins"
)

// addDefaults adds the flags of the cluster's defaults, and the variable that names them.
func addDefaults(c *inventory.Cluster, doc *v1beta4.ClusterConfiguration) {
	api, controllers := &doc.APIServer, &doc.ControllerManager
	if names := c.Defaults().String(); names != "" {
		api.ExtraEnvs = []v1beta4.EnvVar{{EnvVar: corev1.EnvVar{Name: inventory.DefaultsVariable, Value: names}}}
	}
	if c.Has(inventory.DefaultKubeletTLS) && MayVerifyKubelets(c) {
		api.ExtraArgs = append(api.ExtraArgs, v1beta4.Arg{Name: "kubelet-certificate-authority", Value: templates.PKIDir + "/ca.crt"})
	}
	if plugins := admissionPlugins(c); len(plugins) > 0 {
		api.ExtraArgs = append(api.ExtraArgs, v1beta4.Arg{Name: enablePlugins, Value: strings.Join(plugins, ",")})
	}
	if c.Has(inventory.DefaultDeadNodes) && c.Spec.LoadBalancer.Mode != inventory.BalancerExternal {
		toleration := timing.UnreachableToleration
		if c.Spec.Failover == inventory.FailoverFast {
			toleration = timing.FastUnreachableToleration
		}
		api.ExtraArgs = append(api.ExtraArgs,
			v1beta4.Arg{Name: "default-unreachable-toleration-seconds", Value: strconv.Itoa(int(toleration.Seconds()))})
		controllers.ExtraArgs = append(controllers.ExtraArgs,
			v1beta4.Arg{Name: "node-monitor-grace-period", Value: timing.NodeGrace.String()},
			v1beta4.Arg{Name: "node-monitor-period", Value: timing.NodeMonitorPeriod.String()})
	}
}

// MayVerifyKubelets is false if the kubelets serve the owner's certificates, or are called by names that ours may lack.
func MayVerifyKubelets(c *inventory.Cluster) bool {
	return c.Spec.Kubeadm.KubeletConfiguration["tlsCertFile"] == nil && apiServerList(c, "kubelet-preferred-address-types") == nil
}

// apiServerList returns the comma-separated items that the inventory gives a flag of the API server.
func apiServerList(c *inventory.Cluster, flag string) (items []string) {
	for _, arg := range c.Spec.Kubeadm.ExtraArgs("apiServer") {
		if strings.ReplaceAll(arg.Name, "_", "-") == flag {
			items = append(items, strings.FieldsFunc(arg.Value, func(r rune) bool { return r == ',' })...)
		}
	}
	return items
}

// admissionPlugins returns those that the cluster's defaults turn on, and the inventory does not turn off by name.
func admissionPlugins(c *inventory.Cluster) (plugins []string) {
	if c.Has(inventory.DefaultMerging) {
		plugins = append(plugins, "NodeRestriction")
	}
	if c.Has(inventory.DefaultExternalIPs) {
		plugins = append(plugins, "DenyServiceExternalIPs")
	}
	off := apiServerList(c, disablePlugins)
	if apiServerList(c, enablePlugins) == nil { // kubeadm's own list has it, so only another list can take it away
		off = slices.DeleteFunc(off, func(plugin string) bool { return plugin == "NodeRestriction" })
	}
	return slices.DeleteFunc(plugins, func(plugin string) bool { return slices.Contains(off, plugin) })
}

// withPluginsMerged adds our admission plugins to the inventory's own list of them, which would replace ours.
func withPluginsMerged(c *inventory.Cluster, raw map[string]any) map[string]any {
	own := apiServerList(c, enablePlugins)
	missing := slices.DeleteFunc(admissionPlugins(c), func(plugin string) bool { return slices.Contains(own, plugin) })
	section, _ := raw["apiServer"].(map[string]any)
	args, _ := section["extraArgs"].([]any)
	i := slices.IndexFunc(args, func(item any) bool { arg, _ := item.(map[string]any); return arg["name"] == enablePlugins })
	if i < 0 || len(missing) == 0 {
		return raw
	}
	arg, _ := args[i].(map[string]any)
	if value, _ := arg["value"].(string); value != "" {
		missing = append(missing, value)
	}
	raw, section, args, arg = maps.Clone(raw), maps.Clone(section), slices.Clone(args), maps.Clone(arg)
	arg["value"] = strings.Join(missing, ",")
	raw["apiServer"], section["extraArgs"], args[i] = section, args, arg
	return raw
}

// diskEvictions are the kubelet's own thresholds (DefaultEvictionHard), which it drops when evictionHard has any key.
// That of memory is not among them: a static memory manager does not start if it is added to what it has reserved.
var diskEvictions = map[string]string{
	"nodefs.available": "10%", "nodefs.inodesFree": "5%", "imagefs.available": "15%", "imagefs.inodesFree": "5%",
}

// DroppedEvictions returns the signals of the disks that the inventory's evictionHard turns off without naming them.
func DroppedEvictions(c *inventory.Cluster) []string {
	own, given := c.Spec.Kubeadm.KubeletConfiguration["evictionHard"].(map[string]any)
	if !given {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(diskEvictions)), func(signal string) bool { return own[signal] != nil })
}

// kubeletFields returns the inventory's fields of the kubelet, with those that the cluster's defaults add to them.
func kubeletFields(c *inventory.Cluster) map[string]any {
	own, dropped := c.Spec.Kubeadm.KubeletConfiguration, DroppedEvictions(c)
	if len(dropped) == 0 || !c.Has(inventory.DefaultEvictions) {
		return own
	}
	thresholds, _ := own["evictionHard"].(map[string]any)
	own, thresholds = maps.Clone(own), maps.Clone(thresholds)
	for _, signal := range dropped {
		thresholds[signal] = diskEvictions[signal]
	}
	own["evictionHard"] = thresholds
	return own
}
