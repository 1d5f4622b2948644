package gatekeeper

import (
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// Defaults returns the defaults that the cluster has, or false if no master has begun to make one. One master is
// enough for a default: the others are behind an interrupted upgrade, or on an older disk.
func (r Reading) Defaults(c *inventory.Cluster) (all inventory.Defaults, found bool) {
	established := false
	for _, h := range r.Hosts {
		established = established || h.Marker.Established
	}
	for _, ih := range c.ControlPlanes() {
		h := r.Hosts[ih.Name]
		if h.Marker.Established != established || !established && (h.Marker.Cluster != c.Metadata.Name || h.Marker.Removed != "") {
			continue // its files may be those of another cluster
		}
		found = found || established
		for _, path := range []string{layout.SettingsFile, kubehost.InitConfig, layout.APIServerManifest} {
			if content := h.files[path]; len(content) > 0 {
				all, found = all.Union(inventory.DefaultsIn(content)), true
			}
		}
	}
	return all, found
}
