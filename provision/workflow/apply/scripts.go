package apply

import (
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/step/decay"
)

// The scripts that read and repair what pods need on a node, for tests that imitate them.
var (
	PodStateScript         = declared.LiveScript
	FreeAddressesScript    = decay.FreeScript
	ReserveAddressesScript = decay.ReserveScript
	RaiseBridgeScript      = decay.BridgeScript
	MapPortsScript         = decay.PortsScript
)

// DeclaredLive lists all that apply and status expect in a node's kernel and in /run.
func DeclaredLive(c *inventory.Cluster) []declared.LiveItem { return declared.LiveItems(c) }
