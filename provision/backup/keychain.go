package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/provision/base/gitignore"
)

// Keychain is the directory in which this machine keeps the identities of clusters, one in each file.
// A nil *Keychain holds nothing, and keeps nothing.
type Keychain struct {
	dir string
	err error // why there is no directory

	warned sync.Once
}

// KeychainIn returns the keychain in a directory, which need not exist.
func KeychainIn(dir string) *Keychain { return &Keychain{dir: dir} }

// EnvKeychain names a directory for the identities, in place of the one in the user's configuration directory.
const EnvKeychain = "HA_INSTALL_IDENTITIES"

// UserKeychain returns the keychain of the user.
func UserKeychain() *Keychain {
	if dir := os.Getenv(EnvKeychain); dir != "" {
		return KeychainIn(dir)
	}
	config, err := os.UserConfigDir()
	if err != nil {
		return &Keychain{err: err}
	}
	return KeychainIn(filepath.Join(config, "ha-install", "identities"))
}

type keychainKey struct{}

// WithKeychain gives a run its keychain. Only the command line names the user's, so a test of a workflow cannot write there.
func WithKeychain(ctx context.Context, k *Keychain) context.Context {
	return context.WithValue(ctx, keychainKey{}, k)
}

// KeychainOf returns the keychain of a run, or nil.
func KeychainOf(ctx context.Context) *Keychain {
	k, _ := ctx.Value(keychainKey{}).(*Keychain)
	return k
}

// read returns the identities in the files whose names begin with prefix. It passes over a file that cannot be read.
func (k *Keychain) read(prefix string) (all []Identity) {
	if k == nil || k.err != nil {
		return nil
	}
	entries, _ := os.ReadDir(k.dir) // it is missing until the first identity is kept
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), prefix) || strings.HasPrefix(e.Name(), ".") { // a killed run may have left a draft
			continue
		}
		if text, err := usertext.ReadFile(filepath.Join(k.dir, e.Name()), usertext.Lines); err == nil {
			all = append(all, ParseIdentity(text).Hide())
		}
	}
	return all
}

// Hide keeps the keys out of all output from now on.
func (id Identity) Hide() Identity {
	redact.Add(id.keys...)
	return id
}

// filePrefix has the CAs' fingerprint, because two clusters may share a name.
func filePrefix(cluster, caSHA256 string) string { return fmt.Sprintf("%s-%.12s-", cluster, caSHA256) }

// Of returns what this machine has kept of a cluster's identity while the cluster had these CAs.
func (k *Keychain) Of(cluster, caSHA256 string) (id Identity) {
	if caSHA256 == "" {
		return id
	}
	for _, kept := range k.read(filePrefix(cluster, caSHA256)) {
		id = id.With(kept)
	}
	return id
}

// Keep stores an identity unless a file has it already, and tells where. It reports whether the keychain has it now.
// A failure is only told, so that it blocks no repair.
func (k *Keychain) Keep(cluster, caSHA256 string, id Identity, tell func(string)) bool {
	if k == nil || id.None() {
		return false
	}
	if slices.ContainsFunc(k.read(""), func(kept Identity) bool { return kept.Has(id) }) {
		return true
	}
	file := filepath.Join(k.dir, filePrefix(cluster, caSHA256)+id.Name()+".txt")
	if err := k.write(file, id.Hide().File().Content); err != nil {
		k.warned.Do(func() {
			tell(fmt.Sprintf("warning: this machine cannot keep a copy of the cluster's identity, which opens its backups: %v\n"+
				"set %s to a directory that you can write to, or copy %s from a master", err, EnvKeychain, IdentityPath))
		})
		return false
	}
	tell("the cluster's identity is now in " + file + "\n" +
		"it opens the cluster's backups after all hosts are lost, so keep a copy in a safe place, such as your password manager")
	return true
}

// write cannot replace another identity, because the file is named after its content.
func (k *Keychain) write(file string, content []byte) error {
	if k.err != nil {
		return k.err
	}
	defer gitignore.Add(file)
	return atomicfile.Write(file, content)
}

// Opener returns an age identity that tries every file of the keychain. If none fits, it tries what onMasters returns,
// which it calls at most once. onMasters may be nil.
func (k *Keychain) Opener(onMasters func() Identity) age.Identity {
	o := &foundOpener{searched: "on this machine"}
	if k != nil && k.err == nil {
		o.searched = "in " + k.dir
	}
	o.sources = append(o.sources, sync.OnceValue(func() []age.Identity { return parseKeys(k.read("")...) }))
	if onMasters != nil {
		o.sources = append(o.sources, sync.OnceValue(func() []age.Identity { return parseKeys(onMasters().Hide()) }))
		o.searched += " or on a master that answers"
	}
	return o
}

func parseKeys(all ...Identity) (parsed []age.Identity) {
	for _, id := range all {
		for _, key := range id.keys {
			parsed = append(parsed, parseKey(key))
		}
	}
	return parsed
}

// foundOpener holds the identities that nobody has named. That they do not open a backup says nothing against it.
type foundOpener struct {
	sources  []func() []age.Identity
	searched string
}

// Unwrap implements age.Identity.
func (o *foundOpener) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	if len(stanzas) == 1 && stanzas[0].Type == "scrypt" {
		return nil, mismatch("it is sealed with a passphrase; pass --passphrase-file FILE")
	}
	for _, source := range o.sources {
		for _, key := range source() {
			if fileKey, err := key.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
				return fileKey, err
			}
		}
	}
	return nil, mismatch("no identity " + o.searched + " opens it; pass --identity FILE, with the cluster's identity or the key of a recipient")
}

// mismatch is age.ErrIncorrectIdentity with advice.
type mismatch string

func (m mismatch) Error() string { return string(m) }
func (mismatch) Unwrap() error   { return age.ErrIncorrectIdentity }

// Optional is an opener that may be meant for another backup, so it says nothing against one that it does not open.
type Optional struct{ age.Identity }

// Named reports whether the user has named one of the openers for this backup, with a flag.
func Named(openers []age.Identity) bool {
	return slices.ContainsFunc(openers, func(o age.Identity) bool {
		switch o.(type) {
		case *foundOpener, Optional:
			return false
		}
		return true
	})
}

// StaysSealed reports whether err only says that none of the openers fits. The file may well be intact.
func StaysSealed(err error) bool { return errors.As(err, new(*age.NoIdentityMatchError)) }
