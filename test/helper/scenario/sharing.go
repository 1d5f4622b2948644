package scenario

import (
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// teachSharing registers the scripts by which hosts pass software on. The usual bundles are too
// small for that.
func teachSharing(w *sim.World) {
	w.Script(node.OfferScript, (*sim.Host).Offer)
	w.Script(node.FetchScript, (*sim.Host).Fetch)
	w.Script(node.WithdrawScript, (*sim.Host).Withdraw)
	w.Script(node.FromFileScript, (*sim.Host).FromFile)
}
