package gatekeeper

import "github.com/ha-install/ha-install/inventory"

// strayHolds finds the workers and balancers that a repair stopped, and then had to leave out, or whose maintenance
// no master knows of. A master's hold stays, because its member may not fit the cluster any more.
func (f *finder) strayHolds() {
	if f.Has(Shutdown) || f.Has(AddressChange) {
		return
	}
	for _, ih := range f.c.Spec.Hosts {
		_, out := f.AbsenceOf(ih.Name)
		switch h := f.Hosts[ih.Name]; {
		case !h.held || out:
		case ih.Role != inventory.RoleControlPlane:
			f.StrayHolds = append(f.StrayHolds, ih.Name)
		case h.outOfService:
			f.StrayMaintenance = append(f.StrayMaintenance, ih.Name)
		}
	}
}
