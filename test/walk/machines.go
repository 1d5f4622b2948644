package walk

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
)

// MachineMoves are the moves that work on the machines themselves.
var MachineMoves = []string{"maintenance", "maintenance finish", "hand over", "shutdown", "shutdown finish", "renumber", "relocate"}

func (o *Operator) hostOf(m Move) string {
	hosts := o.Current().Spec.Hosts
	return hosts[m.Which%len(hosts)].Name
}

func beginMaintenance(o *Operator, m Move) string {
	return "ha-install maintenance begin INVENTORY " + o.hostOf(m)
}

// endMaintenance first reboots the host, as most work does.
func endMaintenance(o *Operator, m Move) string {
	for _, ih := range o.Current().Spec.Hosts {
		if h := o.World.Host(ih.Name); h.Files[layout.StateDir+"/owed/out-of-service"].Content != nil {
			o.PowerOff(ih.Name)
			o.PowerOn(ih.Name)
			return "ha-install maintenance end INVENTORY " + ih.Name
		}
	}
	return "ha-install maintenance end INVENTORY " + o.hostOf(m)
}

func handOver(o *Operator, m Move) string {
	old := o.masterOf(m)
	return fmt.Sprintf("ha-install replace --with %s INVENTORY %s", o.newHost(old), old)
}

// powerReturns boots the hosts that a shutdown has powered off.
func (o *Operator) powerReturns(dead []string) {
	o.pause()
	for _, name := range o.offAmong(o.all.Spec.Hosts) {
		if !slices.Contains(dead, name) {
			o.PowerOn(name)
		}
	}
}

// inNextNetwork keeps the last part of an address, from which the simulator derives those of pods.
func inNextNetwork(address string) string {
	ip := netip.MustParseAddr(address).As4()
	ip[2]++
	return netip.AddrFrom4(ip).String()
}

// Renumber cuts the power of hosts, boots them with other addresses, and writes those into the inventory.
func (o *Operator) Renumber(names ...string) {
	o.pause()
	on := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return o.World.Host(name).Off() })
	for _, name := range on {
		o.PowerOff(name)
	}
	o.Edit(func(c *inventory.Cluster) {
		for i, ih := range c.Spec.Hosts {
			if slices.Contains(names, ih.Name) {
				address := inNextNetwork(ih.InternalAddress)
				c.Spec.Hosts[i].Address, c.Spec.Hosts[i].InternalAddress = address, address
				o.World.Renumber(ih.Name, address)
				o.note("# %s has the address %s", ih.Name, address)
			}
		}
	})
	for _, name := range on {
		o.PowerOn(name)
	}
}

const migrateAddresses = "ha-install migrate addresses INVENTORY"

func renumberOne(o *Operator, m Move) string { return o.move(o.hostOf(m)) }

func relocate(o *Operator, _ Move) string {
	return o.move(inventory.HostNames(o.Current().Spec.Hosts)...)
}

// move waits for a restore or a reset: the manual says that these need the old addresses.
func (o *Operator) move(names ...string) string {
	if slices.ContainsFunc(o.Status(o.Current()).Unfinished, func(u status.Unfinished) bool { return u.Kind == "restore" || u.Kind == "reset" }) {
		return ""
	}
	o.Renumber(names...)
	return migrateAddresses
}
