package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
)

// HeldIdentity is what masters have of the cluster's age identity.
type HeldIdentity struct {
	Identity backup.Identity
	CASHA256 string // from their ownership markers; "" if they have none
}

// ReadIdentity merges the identities of the masters that are marked for this cluster. The error names those that do not answer.
func (s *Session) ReadIdentity(ctx context.Context) (HeldIdentity, error) {
	return s.readIdentity(ctx, s.Cluster.ControlPlanes())
}

func (s *Session) readIdentity(ctx context.Context, masters []inventory.Host) (all HeldIdentity, _ error) {
	held, err := Gather(ctx, s, masters, func(ctx context.Context, _ inventory.Host, h host.Host) (HeldIdentity, error) {
		file, err := system.ReadOptional(ctx, h, backup.IdentityPath)
		if err != nil {
			return HeldIdentity{}, err
		}
		marker, _ := state.ReadMarker(ctx, h) // the steps that need a marker report a damaged one
		if marker.Cluster != "" && marker.Cluster != s.Cluster.Metadata.Name {
			return HeldIdentity{}, nil
		}
		return HeldIdentity{backup.ParseIdentity(file), marker.CASHA256}, nil
	})
	for _, ih := range masters {
		own := held[ih.Name]
		all = HeldIdentity{all.Identity.With(own.Identity), cmp.Or(all.CASHA256, own.CASHA256)}
	}
	return all, err
}

// KeepIdentity gives this machine its copy, and reports whether it has one now.
func (s *Session) KeepIdentity(ctx context.Context, held HeldIdentity, tell func(string)) bool {
	return backup.KeychainOf(ctx).Keep(s.Cluster.Metadata.Name, held.CASHA256, held.Identity, tell)
}

// copyIdentity keeps the identity on every machine that changes the cluster. The first look has read it, and
// a master that has not answered the gatekeeper is not asked again.
func (s *Session) copyIdentity(ctx context.Context, tell func(string)) {
	if backup.KeychainOf(ctx) == nil {
		return
	}
	answered := slices.DeleteFunc(s.Connected(s.Cluster.ControlPlanes()), func(ih inventory.Host) bool {
		_, answers := s.admission.hosts[ih.Name]
		return !answers
	})
	held, _ := s.readIdentity(phase.Reusing(ctx), answered) // the others stand in for one that fails
	s.KeepIdentity(ctx, held, tell)
}
