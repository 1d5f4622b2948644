package restore

import (
	"context"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/atrest"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
)

const retireAgain = "ha-install certs rotate-encryption-key --finish INVENTORY"

// keysNeeded names the keys that have encrypted the Secrets.
func keysNeeded(secrets map[string][]byte) []string {
	names := map[string]bool{}
	for _, stored := range secrets {
		names[backup.EncryptionKeyOf(stored)] = true
	}
	delete(names, "")
	return slices.Sorted(maps.Keys(names))
}

// findFormerKeys looks for the backup's keys that a rotation has taken from the masters, and updates
// masters as if they had them. They only decrypt, so no master starts to write with an old key.
func (r *InPlace) findFormerKeys(ctx context.Context, masters map[string]storage, needed []string) (err error) {
	var available []keyring.Key
	looked := false
	r.withFormerKeys = map[string][]byte{}
	for name, m := range masters {
		ring, foreign := keyring.ParseSecrets(m.document)
		if foreign != nil || m.keyFile != templates.EncryptionConfigPath || !slices.ContainsFunc(needed, func(id string) bool { return !ring.Names(id) }) {
			continue
		}
		if !looked {
			available, looked = r.formerKeys(ctx, needed), true
		}
		if more := ring.WithFormer(available...); !more.Equal(ring) {
			r.withFormerKeys[name] = more.EncryptionConfig()
			if m.keys, err = atrest.Parse(r.withFormerKeys[name]); err != nil {
				return err
			}
			masters[name] = m
		}
	}
	return nil
}

// formerKeys returns those of the needed keys that a master has kept, or that the backup holds.
func (r *InPlace) formerKeys(ctx context.Context, needed []string) []keyring.Key {
	own, _ := keyring.ParseSecrets(r.backupEncryption()) // without it, the ring is empty
	return slices.DeleteFunc(append(snapshot.RetiredKeys(ctx, r.Session), own.Keys()...), func(k keyring.Key) bool { return !slices.Contains(needed, k.ID) })
}

// addFormerKeys precedes the note, because a resumed restore may lack the snapshot to find them by.
func (r *InPlace) addFormerKeys() (stages []phase.Stage) {
	due := slices.DeleteFunc(r.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return r.withFormerKeys[ih.Name] == nil })
	if len(due) == 0 {
		return nil
	}
	return []phase.Stage{phase.InParallel(due, func(ih inventory.Host) phase.Phase {
		return phase.Phase{
			Name: "former-keys", Host: ih.Name,
			Do: func(ctx context.Context) error {
				h := r.On(ih.Name)
				// A key from the backup's own archive is retired too, or it would pass for a rotation to resume.
				before, _ := keyring.Secrets.Read(ctx, h)
				after, _ := keyring.ParseSecrets(r.withFormerKeys[ih.Name]) // findFormerKeys has written it
				added := slices.DeleteFunc(after.Former, func(k keyring.Key) bool { return before.Names(k.ID) })
				retired := keyring.RetiredFile(append(snapshot.RetiredKeys(ctx, r.Session), added...))
				return hostfiles.Put(ctx, h, append(hostfiles.FromTemplates([]templates.File{retired}),
					host.File{Path: templates.EncryptionConfigPath, Mode: 0o600, Content: r.withFormerKeys[ih.Name], Secret: true}))
			},
			Explain: phase.Explains(phase.Change{
				Kind: phase.ChangeSecret, Name: templates.EncryptionConfigPath, Text: "also the backup's key, to read its Secrets", Withheld: phase.WithheldSecret,
			}),
		}
	})}
}
