package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// trialCAs stands for a trial's CAs in the keychain. Under their fingerprint it would find production's identity.
const trialCAs = "trial"

// identityCopies is the identity that all masters are to have, and those that lack it.
type identityCopies struct {
	session.HeldIdentity // without keys if one must be made
	due                  []inventory.Host
}

// ShareIdentity gives every master the cluster's age identity, and makes one if there is none. It restarts nothing.
func ShareIdentity(k *Kit) phase.Phase {
	return phase.With(phase.Phase{Name: "identity"}, phase.Work[identityCopies]{
		Read: k.readIdentityCopies,
		Done: func(c identityCopies) bool { return len(c.due) == 0 },
		Do: func(ctx context.Context, c identityCopies) (err error) {
			if c.Identity.None() { // a backup that this machine has taken meanwhile is sealed for that one
				c.Identity = backup.KeychainOf(ctx).Of(k.Cluster.Metadata.Name, c.CASHA256)
			}
			if c.Identity.None() {
				if c.Identity, err = backup.NewIdentity(); err != nil {
					return err
				}
			}
			k.KeepIdentity(ctx, c.HeldIdentity, phase.Teller(ctx))
			return k.EachOrLeaveOut(ctx, c.due, func(ctx context.Context, _ inventory.Host, h host.Host) error {
				_, err := h.Upload(ctx, identityFile(c.Identity)[0])
				return err
			})
		},
		Explain: func(_ context.Context, c identityCopies) ([]phase.Change, error) {
			change := phase.Change{Kind: phase.ChangeSecret, Name: backup.IdentityPath, New: true, Withheld: phase.WithheldSecret}
			change.Text = "the cluster's identity, which opens its backups, for " + strings.Join(inventory.HostNames(c.due), ", ")
			return []phase.Change{change}, nil
		},
	})
}

func identityFile(id backup.Identity) []host.File {
	return hostfiles.FromTemplates([]templates.File{id.File()})
}

// readIdentityCopies merges what the masters have with the identity of a backup that is being restored.
func (k *Kit) readIdentityCopies(ctx context.Context) (c identityCopies, _ error) {
	held, err := session.GatherOrLeaveOut(ctx, k.Session, k.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) ([]byte, error) {
		return system.ReadOptional(ctx, h, backup.IdentityPath)
	})
	if err != nil {
		return c, err
	}
	if k.Secrets != nil {
		c.Identity, c.CASHA256 = k.Secrets.Identity, k.Secrets.CA.Fingerprint()
	}
	if k.Secrets != nil && k.Secrets.OfTrial {
		c.HeldIdentity = session.HeldIdentity{CASHA256: trialCAs}
	}
	masters := k.Remaining(k.Cluster.ControlPlanes())
	for _, ih := range masters {
		c.Identity = c.Identity.With(backup.ParseIdentity(held[ih.Name]))
		c.CASHA256 = cmp.Or(c.CASHA256, k.Facts[ih.Name].Marker.CASHA256)
	}
	lacking, err := session.GatherOrLeaveOut(ctx, k.Session, masters, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		if c.Identity.None() || held[ih.Name] == nil {
			return true, nil
		}
		differ, err := hostfiles.Differing(ctx, h, identityFile(c.Identity)) // also in its mode
		return len(differ) > 0, err
	})
	c.due = slices.DeleteFunc(slices.Clone(masters), func(ih inventory.Host) bool { return !lacking[ih.Name] })
	return c, err
}

// removeIdentity takes the cluster's identity from a host that leaves it, because it opens all later backups too.
// It may be the last copy, so it is only moved aside if this machine cannot keep one.
func removeIdentity(ctx context.Context, k *Kit, h host.Host) error {
	file, err := system.ReadOptional(ctx, h, backup.IdentityPath)
	if file == nil {
		return err
	}
	marker, _ := state.ReadMarker(ctx, h) // it only names the copy
	held := session.HeldIdentity{Identity: backup.ParseIdentity(file), CASHA256: marker.CASHA256}
	if backup.KeychainOf(ctx) != nil && !k.KeepIdentity(ctx, held, phase.Teller(ctx)) {
		return hostfiles.MoveAside(ctx, h, backup.IdentityPath)
	}
	return system.Running(h, "rm", "-f", backup.IdentityPath)(ctx)
}
