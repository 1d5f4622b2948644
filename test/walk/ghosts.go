package walk

import (
	"bytes"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/templates"
)

// bootGhosts powers on the masters and balancers that the inventory has dropped while they were off. They
// lose their power again, because the walk may go on to stop all the peers that they ask.
func (o *Operator) bootGhosts() {
	dropped := slices.DeleteFunc(inventory.NotIn(o.Current(), o.all.Spec.Hosts), func(ih inventory.Host) bool { return !o.hasPeerToAsk(ih) })
	ghosts := o.offAmong(dropped)
	if len(ghosts) == 0 {
		return
	}
	for _, name := range ghosts {
		o.PowerOn(name)
	}
	o.pause()
	o.check()
	for _, name := range ghosts {
		o.PowerOff(name)
	}
}

// hasPeerToAsk reports whether the cluster is still where the host knows it. Otherwise it starts, as after a power cut.
func (o *Operator) hasPeerToAsk(ih inventory.Host) bool {
	c, files := o.Current(), o.World.Host(ih.Name).Files
	if c.IsAdopted() || ih.Role == inventory.RoleWorker || o.World.Leader() == "" {
		return false
	}
	knows := func(file string, peers []inventory.Host, unit string) bool {
		return slices.ContainsFunc(peers, func(peer inventory.Host) bool {
			u := o.World.Host(peer.Name).Units[unit]
			return u != nil && u.Active && bytes.Contains(files[file].Content, []byte(peer.InternalAddress))
		})
	}
	if ih.Role == inventory.RoleControlPlane && !knows(applied.File, c.ControlPlanes(), "kubelet.service") {
		return false
	}
	return files[templates.KeepalivedPath].Content == nil || knows(templates.KeepalivedPath, c.Balancers(), "haproxy.service")
}
