package backup

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/ha-install/ha-install/templates"
)

// IdentityPath is where each master keeps the cluster's identity.
const IdentityPath = "/etc/ha-install/identity.txt"

// Identity is a cluster's own age keys: a post-quantum one and a classic one, so that it fits recipients of either kind.
// Two identities of one cluster are merged and never replaced, because each may have sealed a backup.
// The zero Identity has no keys.
type Identity struct{ keys []string } // sorted

// NewIdentity generates an identity.
func NewIdentity() (Identity, error) {
	classic, err := age.GenerateX25519Identity() //nolint:staticcheck // it is used only beside a classic recipient
	if err != nil {
		return Identity{}, err
	}
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		return Identity{}, err
	}
	return Identity{}.With(Identity{[]string{classic.String(), hybrid.String()}}), nil
}

// ParseIdentity returns the intact keys in a file. It passes over all else, so that one damaged line loses no other key.
func ParseIdentity(file []byte) Identity {
	keys := slices.DeleteFunc(secretKey.FindAllString(string(file), -1), func(key string) bool { return parseKey(key) == nil })
	return Identity{}.With(Identity{keys})
}

// parseKey returns nil for a damaged key.
func parseKey(key string) age.Identity {
	parsed, err := age.ParseIdentities(strings.NewReader(key))
	if err != nil {
		return nil
	}
	return parsed[0]
}

// None reports whether the identity has no keys.
func (id Identity) None() bool { return len(id.keys) == 0 }

// With returns an identity with the keys of both.
func (id Identity) With(other Identity) Identity {
	keys := slices.Concat(id.keys, other.keys)
	slices.Sort(keys)
	return Identity{slices.Compact(keys)}
}

// Has reports whether the identity has every key of other.
func (id Identity) Has(other Identity) bool { return len(id.With(other).keys) == len(id.keys) }

// Name tells identities apart. It is public: manifests and file names have it.
func (id Identity) Name() string {
	return fmt.Sprintf("%.4x", sha256.Sum256([]byte(strings.Join(id.keys, "\n"))))
}

// Format prints Name for every verb, so that no message can leak a key.
func (id Identity) Format(s fmt.State, _ rune) { fmt.Fprint(s, id.Name()) }

// File returns the identity as a master keeps it. age's own tools read that format.
func (id Identity) File() templates.File {
	const header = "# These age keys open the backups of a cluster that ha-install manages. Keep them secret, and do not lose them.\n"
	return templates.File{Path: IdentityPath, Mode: 0o600, Secret: true, Content: []byte(header + strings.Join(id.keys, "\n") + "\n")}
}

// recipients returns the public keys of one kind, or those of the other if a damaged file has left no more.
func (id Identity) recipients(postQuantum bool) []age.Recipient {
	var classic, hybrid []age.Recipient
	for _, key := range id.keys {
		switch parsed := parseKey(key).(type) {
		case *age.X25519Identity:
			classic = append(classic, parsed.Recipient())
		case *age.HybridIdentity:
			hybrid = append(hybrid, parsed.Recipient())
		}
	}
	if len(classic) == 0 || postQuantum && len(hybrid) > 0 {
		return hybrid
	}
	return classic
}

// IdentityIn returns the identity in a backup's keys. Those of earlier releases have none.
func IdentityIn(keys KeySet) Identity {
	for _, f := range keys.Carried {
		if f.Path == IdentityPath {
			return ParseIdentity(f.Content)
		}
	}
	return Identity{}
}
