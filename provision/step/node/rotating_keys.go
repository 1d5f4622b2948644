package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// encryptionStepApart reports whether a rotation of the key for Secrets has reached only one of two masters.
func encryptionStepApart(a, b *Secrets) bool {
	one, err := keyring.ParseSecrets(a.Encryption)
	other, otherErr := keyring.ParseSecrets(b.Encryption)
	return err == nil && otherErr == nil && keyring.StepApart(one, other)
}

// tokenKeys returns the rings of two masters. Their CA sets are valid, so neither fails.
func tokenKeys(a, b *Secrets) (one, other keyring.Ring) {
	one, _ = keyring.TokensOf(a.CA)
	other, _ = keyring.TokensOf(b.CA)
	return one, other
}

// requireSameTokenKeys is needed because a set's fingerprint outlasts the service accounts' key.
func requireSameTokenKeys(one, other string, a, b *Secrets) error {
	if x, y := tokenKeys(a, b); x.Equal(y) || keyring.Compatible(x, y) {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("%s and %s sign the tokens of service accounts with different keys", one, other),
		Why:  "one of them has missed a rotation of that key, and ha-install overwrites neither",
		Run:  "copy " + keyring.SigningPath + " and " + keyring.PublicPath + " from the master with the newer key to the other, and restart that one",
	}
}

// noteOwnKeys records that a master's keys differ from s in the middle of a rotation.
func (s *Secrets) noteOwnKeys(master string, own *Secrets) {
	if encryptionStepApart(s, own) || keyring.StepApart(tokenKeys(s, own)) {
		s.ownKeys = append(s.ownKeys, master)
	}
}

// missedNewKey reports whether a master lacks a part of a rotation that another has had. The rotation's first command
// catches it up.
func missedNewKey(own *Secrets, held map[string]*Secrets) bool {
	for _, other := range held {
		if other == nil || other == own || other.CA.Fingerprint() != own.CA.Fingerprint() {
			continue
		}
		one, err := keyring.ParseSecrets(own.Encryption)
		two, otherErr := keyring.ParseSecrets(other.Encryption)
		if err == nil && otherErr == nil && keyring.Behind(one, two) || keyring.Behind(tokenKeys(own, other)) {
			return true
		}
	}
	return false
}

// rotatingFiles hold the keys that can be replaced while the CAs stay.
var rotatingFiles = []string{templates.EncryptionConfigPath, keyring.SigningPath, keyring.PublicPath}

// neverUsed reports whether a master has its secrets only from an interrupted join, of the CAs that the cluster
// still has. Its other keys may have been replaced since. They protect no data, because it has run no API server.
func (k *Kit) neverUsed(ih inventory.Host, held map[string]*Secrets) bool {
	f := k.Facts[ih.Name]
	return !f.Etcd && !f.Marker.Established && slices.ContainsFunc(k.Cluster.ControlPlanes(), func(other inventory.Host) bool {
		s := held[other.Name]
		return k.Facts[other.Name].Marker.Established && s != nil && s.CA.Fingerprint() == held[ih.Name].CA.Fingerprint()
	})
}

// moveUnusedKeysAside keeps those keys before such a master gets the current ones. An older backup may need them.
func (k *Kit) moveUnusedKeysAside(ctx context.Context, ih inventory.Host, wanted []host.File) error {
	if f := k.Facts[ih.Name]; !k.Established || f.Etcd || f.Marker.Established || f.Marker.Cluster == "" {
		return nil
	}
	h := k.On(ih.Name)
	differ, err := hostfiles.Differing(ctx, h, wanted)
	for _, path := range differ {
		if err == nil && slices.Contains(rotatingFiles, path) {
			err = hostfiles.MoveAside(ctx, h, path)
		}
	}
	return err
}

// withoutOwnKeys leaves the keys of a master in ownKeys to the rotation, which restarts it when it changes them.
func (s *Secrets) withoutOwnKeys(master string, files []host.File) []host.File {
	return slices.DeleteFunc(files, func(f host.File) bool {
		return slices.Contains(s.ownKeys, master) && slices.Contains(rotatingFiles, f.Path)
	})
}

// readWithRetiredKeys is ReadSecrets, with the keys that the master keeps for older backups.
func readWithRetiredKeys(ctx context.Context, h keyring.FileReader, c *inventory.Cluster) (*Secrets, error) {
	var retired []keyring.Key
	var retiredErr error
	var read sync.WaitGroup // saves a round trip
	read.Go(func() { retired, retiredErr = keyring.Retired(ctx, h) })
	s, err := ReadSecrets(ctx, h, c.Metadata.Name, templates.CarriedBy(c))
	read.Wait()
	if err != nil {
		return nil, err
	}
	if errors.Is(retiredErr, keyring.ErrDamaged) { // the cluster runs without it, and another master's copy replaces it
		return s, nil
	}
	s.retired = retired
	return s, retiredErr
}

// retiredFiles gives those keys to every master. Otherwise they would go with the last one that saw their rotation.
func (s *Secrets) retiredFiles() []templates.File {
	if len(s.retired) == 0 {
		return nil
	}
	return []templates.File{keyring.RetiredFile(s.retired)}
}

// withNewCAs reads a master as if an interrupted `rotate-ca --finish` had given it the new CAs. It may
// have reached only some masters, or only a part of the files.
func withNewCAs(h keyring.FileReader, r *pki.Rotation) keyring.FileReader {
	if r == nil || !r.Finishing {
		return h
	}
	return newCAs{h, r.Next}
}

type newCAs struct {
	keyring.FileReader
	set *pki.CASet
}

func (n newCAs) ReadFile(ctx context.Context, path string) ([]byte, error) {
	content, err := n.FileReader.ReadFile(ctx, path)
	for _, f := range n.set.Files() {
		if err == nil && f.Path == path && path != keyring.SigningPath && path != keyring.PublicPath {
			return f.Content, nil
		}
	}
	return content, err
}
