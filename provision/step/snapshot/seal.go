package snapshot

import (
	"cmp"
	"context"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/session"
)

// SealWithIdentity adds the cluster's identity to a seal, and gives this machine its copy. It changes no host.
// If no master that answers has an identity, it takes this machine's for these CAs, or makes one, which the next
// apply hands to the masters. It never seals for an identity that nobody has kept.
func SealWithIdentity(ctx context.Context, s *session.Session, seal backup.Seal, caSHA256 string, tell func(string)) (backup.Seal, error) {
	held, _ := s.ReadIdentity(ctx) // the masters that answer stand in
	if ctx.Err() != nil {
		return seal, ctx.Err()
	}
	held.CASHA256 = cmp.Or(held.CASHA256, caSHA256)
	if !held.Identity.None() {
		s.KeepIdentity(ctx, held, tell)
		return seal.With(held.Identity), nil
	}
	if kept := backup.KeychainOf(ctx).Of(s.Cluster.Metadata.Name, held.CASHA256); !kept.None() {
		return seal.With(kept), nil
	}
	var err error
	if held.Identity, err = backup.NewIdentity(); err != nil || !s.KeepIdentity(ctx, held, tell) {
		return seal, err
	}
	return seal.With(held.Identity), nil
}

// SealedFor returns the options for the copies of one backup. The cluster's identity opens them, and so does whoever can open the backup's keys.
func (o CopyOptions) SealedFor(ctx context.Context, s *session.Session, m backup.Manifest, tell func(string)) (_ CopyOptions, err error) {
	if len(o.Outside().To) > 0 && !m.Snapshot.Trial {
		o.Seal, err = SealWithIdentity(ctx, s, o.Seal.WithRecipientsOf(m), m.CASHA256, tell)
	}
	return o, err
}
