package scenario

import (
	"github.com/ha-install/ha-install/test/fake/sim"
)

// teachSharing registers the scripts by which hosts pass software on. The usual bundles are too
// small for that.
func teachSharing(w *sim.World) {
	w.Script("spread/offer.sh", (*sim.Host).Offer)
	w.Script("spread/fetch.sh", (*sim.Host).Fetch)
	w.Script("spread/withdraw.sh", (*sim.Host).Withdraw)
	w.Script("node/from_file.sh", (*sim.Host).FromFile)
}
