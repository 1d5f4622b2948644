package node

import (
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
)

// prediction is the state that a plan predicts between its steps. A real run leaves it empty.
type prediction struct {
	plannedMu      sync.Mutex
	plannedMarkers map[string]state.Marker // predicted ownership markers, by host
	etcd           *quorum.Verdict         // after the joins planned so far
}

// plannedMarker returns the ownership marker that an earlier plan step will write.
func (k *Kit) plannedMarker(name string) (state.Marker, bool) {
	k.plannedMu.Lock()
	defer k.plannedMu.Unlock()
	m, ok := k.plannedMarkers[name]
	return m, ok
}

// PlannedEtcd is etcd after the joins planned so far; nil before the first.
func (k *Kit) PlannedEtcd() *quorum.Verdict {
	k.plannedMu.Lock()
	defer k.plannedMu.Unlock()
	return k.etcd
}

// PredictNewMember predicts one more join on top of those planned so far. seen is etcd's current
// state, or nil if it does not run yet.
func (k *Kit) PredictNewMember(ih inventory.Host, seen *quorum.Verdict) phase.Change {
	k.plannedMu.Lock()
	defer k.plannedMu.Unlock()
	if k.etcd == nil {
		if seen == nil {
			seen = &quorum.Verdict{}
		}
		k.etcd = seen
	}
	before := *k.etcd
	after := quorum.AfterJoin(before, etcdHost(ih))
	k.etcd = &after
	return phase.Change{
		Kind: phase.ChangeMembership, Name: ih.Name, New: true,
		Text:    "added as a learner, promoted to voter when it has caught up",
		Figures: gate.QuorumFigures(before.Numbers, after.Numbers),
	}
}

func etcdHost(ih inventory.Host) quorum.Host {
	return quorum.Host{Name: ih.Name, PeerURL: layout.PeerURL(ih)}
}
