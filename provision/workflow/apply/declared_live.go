package apply

import (
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
)

// DeclaredLive lists all that apply and status expect in a node's kernel and in /run.
func DeclaredLive(c *inventory.Cluster) []declared.LiveItem { return declared.LiveItems(c) }
