package versions

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/release"
)

// EtcdSource says who chooses a cluster's etcd, and so how the cluster gets another one.
type EtcdSource int

// The sources of etcd.
const (
	EtcdByUpgrade   EtcdSource = iota // the next upgrade brings a fixed one
	EtcdByBundle                      // the bundle may be too old
	EtcdByInventory                   // it names the tag, or the hosts have their own software
)

// EtcdSourceOf does not open the bundle.
func EtcdSourceOf(c *inventory.Cluster) EtcdSource {
	etcd, _ := c.Spec.Kubeadm.ClusterConfiguration["etcd"].(map[string]any)
	local, _ := etcd["local"].(map[string]any)
	tag, _ := local["imageTag"].(string)
	switch source := c.Spec.Software.Source; {
	case tag != "" || source == inventory.SourceInstalled:
		return EtcdByInventory
	case source == inventory.SourceBundle:
		return EtcdByBundle
	}
	return EtcdByUpgrade
}

// Warnings names the versions of etcd that are known to lose data. running has versions or image tags by host.
func (s EtcdSource) Warnings(running map[string]string) (warnings []string) {
	hosts := map[release.Version][]string{}
	for _, name := range slices.Sorted(maps.Keys(running)) {
		if v, err := release.ParseEtcd(running[name]); err == nil {
			hosts[v] = append(hosts[v], name)
		}
	}
	for _, v := range slices.SortedFunc(maps.Keys(hosts), release.Version.Compare) {
		if fixed, loses := release.EtcdFix(v); loses {
			warnings = append(warnings, fmt.Sprintf("etcd %s on %s can lose committed writes in a power cut after a defragmentation; %s",
				v.Number(), strings.Join(hosts[v], ", "), s.remedy(fixed)))
		}
	}
	return warnings
}

func (s EtcdSource) remedy(fixed release.Version) string {
	const upgrade = "run ha-install upgrade INVENTORY"
	switch s {
	case EtcdByInventory:
		return "set spec.kubeadm.clusterConfiguration.etcd.local.imageTag to " + fixed.Number() + "-0, and " + upgrade
	case EtcdByBundle:
		return "with a bundle that has " + fixed.Number() + " or later, " + upgrade
	}
	return "to get " + fixed.Number() + ", " + upgrade
}
