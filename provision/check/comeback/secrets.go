package comeback

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/atrest"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Keys says where an API server finds its keys, and the Secrets that they must open.
type Keys struct {
	File      string // "" if it encrypts nothing, or keeps its Secrets in another etcd
	Changed   bool   // since the API server started, so its next start will have other keys
	directory string // in etcd
}

// KeysOf reads the flags of the running API server.
func KeysOf(m staticpod.Master) Keys {
	flags := m.APIServerFlags()
	if strings.Contains(flags["etcd-servers-overrides"], "/secrets#") {
		return Keys{}
	}
	prefix, given := flags["etcd-prefix"]
	if !given {
		prefix = backup.DefaultPrefix
	}
	file := flags[staticpod.EncryptionFlag]
	return Keys{File: file, Changed: m.ChangedSinceStart(file), directory: backup.CleanPrefix(prefix) + "/secrets/"}
}

// Few is the number of unreadable objects up to which the objects are at fault, and not the keys.
const Few = 5

// Locked are the Secrets that a file of keys does not open.
type Locked struct {
	Keys []string // in etcd
	Many bool     // Keys are only examples
}

// FindLocked tries a master's file on the stored Secrets. etcd picks those that the file's first key has not
// encrypted, so only a few values cross the link, and those are encrypted. It may return findings with an error.
func (k Keys) FindLocked(ctx context.Context, s *session.Session, master string) (locked Locked, _ error) {
	const mostFetched = 4 * Few
	document, err := s.On(master).ReadFile(ctx, k.File)
	if err != nil {
		return locked, err
	}
	keys, err := atrest.Parse(document)
	if err != nil {
		return locked, fmt.Errorf("%s: %w", k.File, err)
	}
	prefix := keys.WrittenPrefix("secrets")
	first, value, err := s.Etcd.FirstValue(ctx, k.directory)
	if err != nil || first == "" {
		return locked, err
	}
	if _, opens := keys.Open(ctx, "secrets", first, value); !opens && strings.HasPrefix(string(value), prefix) {
		return Locked{Keys: []string{first}, Many: true}, nil // the key has its old name, and another secret
	}
	suspects, err := s.Etcd.KeysWithOtherValues(ctx, k.directory, prefix)
	if err != nil || len(suspects) == 0 {
		return locked, err
	}
	values, err := s.Etcd.Values(ctx, suspects[:min(len(suspects), mostFetched)])
	for key, value := range values {
		if _, opens := keys.Open(ctx, "secrets", key, value); !opens {
			locked.Keys = append(locked.Keys, key)
		}
	}
	slices.Sort(locked.Keys)
	locked.Many = len(locked.Keys) > Few
	locked.Keys = locked.Keys[:min(len(locked.Keys), Few)]
	return locked, err
}
