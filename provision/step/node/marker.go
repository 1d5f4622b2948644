package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
)

// MarkOwned writes the cluster name to a host's ownership marker.
func MarkOwned(k *Kit, ih inventory.Host) phase.Phase {
	return updateMarker(k, "claim", ih, func() state.Marker { return state.Marker{Cluster: k.Cluster.Metadata.Name} })
}

// MarkCAFingerprint writes the CA fingerprint to a host's ownership marker.
func MarkCAFingerprint(k *Kit, ih inventory.Host) phase.Phase {
	return updateMarker(k, "enrol", ih, func() state.Marker {
		return state.Marker{Cluster: k.Cluster.Metadata.Name, CASHA256: k.Secrets.CA.Fingerprint()}
	})
}

// MarkEstablished records that a master has been part of a working cluster.
func MarkEstablished(k *Kit, ih inventory.Host) phase.Phase {
	return updateMarker(k, "establish", ih, func() state.Marker {
		return state.Marker{Cluster: k.Cluster.Metadata.Name, CASHA256: k.Secrets.CA.Fingerprint(), Established: true}
	})
}

// updateMarker updates a host's ownership marker. It never clears a fingerprint or Established.
func updateMarker(k *Kit, name string, ih inventory.Host, known func() state.Marker) phase.Phase {
	type markers struct{ seen, wanted state.Marker }
	h := k.On(ih.Name)
	read := func(ctx context.Context) (markers, error) {
		seen, err := state.ReadMarker(ctx, h)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return markers{}, err
		}
		if planned, ok := k.plannedMarker(ih.Name); ok {
			seen = planned
		}
		m := known()
		if seen.Cluster != "" && seen.Cluster != m.Cluster {
			return markers{}, fmt.Errorf("the host belongs to cluster %s (%s)", seen.Cluster, layout.MarkerFile)
		}
		if m.CASHA256 == "" {
			m.CASHA256 = seen.CASHA256
		}
		m.FormerCAs, m.Established = seen.FormerCAs, m.Established || seen.Established
		if k.Established && m.CASHA256 != "" { // after a rotation, older backups must stay this cluster's
			m.FormerCAs = formerCAs(k, seen.WithCA(m.CASHA256), ih)
		}
		return markers{seen, m}, nil
	}
	return phase.With(phase.Phase{Name: name, Host: ih.Name}, phase.Work[markers]{
		Read: read,
		Done: func(m markers) bool { return m.seen == m.wanted },
		Do: func(ctx context.Context, m markers) error {
			if removed := m.seen.Removed; removed != "" {
				phase.Tell(ctx, ih.Name+" was removed by ha-install remove ("+removed+"); it is in the inventory, so it joins again")
			}
			return system.WriteJSON(ctx, h, layout.MarkerFile, 0o644, m.wanted)
		},
		Explain: func(ctx context.Context, m markers) ([]phase.Change, error) {
			return explainMarker(ctx, k, h, m.wanted)
		},
	})
}

// formerCAs gives a new master those that the others know.
func formerCAs(k *Kit, own state.Marker, ih inventory.Host) string {
	if ih.Role != inventory.RoleControlPlane || own.Established || own.FormerCAs != "" {
		return own.FormerCAs
	}
	for _, other := range k.Cluster.ControlPlanes() {
		if m := k.Facts[other.Name].Marker; m.Established {
			own.FormerCAs = cmp.Or(own.FormerCAs, m.WithCA(own.CASHA256).FormerCAs)
		}
	}
	return own.FormerCAs
}

func explainMarker(ctx context.Context, k *Kit, h host.Host, m state.Marker) ([]phase.Change, error) {
	content, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	before, planned := k.plannedMarker(h.Name())
	k.plannedMu.Lock()
	if k.plannedMarkers == nil {
		k.plannedMarkers = map[string]state.Marker{}
	}
	k.plannedMarkers[h.Name()] = m
	k.plannedMu.Unlock()
	f := host.File{Path: layout.MarkerFile, Mode: 0o644, Content: content}
	if !planned {
		return ExplainFiles(ctx, k, h, []host.File{f})
	}
	old, err := json.Marshal(before)
	if err != nil {
		return nil, err
	}
	return []phase.Change{ExplainFile(k, f, old, true)}, nil
}
