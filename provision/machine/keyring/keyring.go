// Package keyring reads and writes the keys that encrypt Secrets and sign service account tokens.
// While a key is replaced, its files hold several. They are the only record of how far that is, so
// new masters and backups carry it along.
package keyring

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/templates"
)

// Key is one key. Printing it shows only its ID.
type Key struct {
	// ID is the name by which a stored value or a token refers to the key.
	ID string
	// accepts decrypts values or verifies tokens. signs is the private key, if tokens still need it.
	accepts, signs string
}

// Format hides the key from every verb, including %#v.
func (k Key) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(k.ID)) }

// Is reports whether both are the same key.
func (k Key) Is(other Key) bool { return k.ID == other.ID && k.accepts == other.accepts }

// Ring has the keys that an API server accepts.
type Ring struct {
	Current Key   // encrypts or signs
	Next    Key   // will do so once every API server accepts it; zero if there is none
	Former  []Key // may still be needed

	frame   string // what the file has beside its keys
	rotated bool   // ha-install has begun a rotation of this ring, now or earlier
}

// Keys returns all keys, the oldest first.
func (r Ring) Keys() []Key {
	return slices.DeleteFunc(append(slices.Clone(r.Former), r.Current, r.Next), func(k Key) bool { return k.ID == "" })
}

// HasNext reports whether a new key waits for its turn.
func (r Ring) HasNext() bool { return r.Next.ID != "" }

// Settled reports whether the ring has only its current key.
func (r Ring) Settled() bool { return len(r.Keys()) == 1 }

// Equal reports whether both rings have the same keys in the same roles.
func (r Ring) Equal(other Ring) bool {
	return r.Current.Is(other.Current) && r.Next.Is(other.Next) && slices.EqualFunc(r.Former, other.Former, Key.Is)
}

// Names reports whether one of the ring's keys has this ID.
func (r Ring) Names(id string) bool {
	return slices.ContainsFunc(r.Keys(), func(k Key) bool { return k.ID == id })
}

// WithFormer adds those of the keys whose IDs the ring lacks.
func (r Ring) WithFormer(keys ...Key) Ring {
	for _, k := range keys {
		if !r.Names(k.ID) {
			r.Former = append(slices.Clone(r.Former), k)
		}
	}
	return r
}

// Promoted returns the ring in which the next key has become the current one.
func (r Ring) Promoted() Ring {
	r.Former, r.Current, r.Next = append(slices.Clone(r.Former), r.Current), r.Next, Key{}
	return r
}

// Compatible reports whether two API servers accept what the other writes or signs.
func Compatible(a, b Ring) bool {
	return slices.ContainsFunc(a.Keys(), b.Current.Is) && slices.ContainsFunc(b.Keys(), a.Current.Is)
}

// StepApart reports whether two masters differ only because a rotation has reached one of them first.
func StepApart(a, b Ring) bool { return (a.rotated || b.rotated) && !a.Equal(b) && Compatible(a, b) }

// Behind reports whether a has missed a part of a rotation that b has had, as after a return to an older disk.
// One of the two then rejects what the other writes or signs.
func Behind(a, b Ring) bool {
	earlier := slices.ContainsFunc(b.Former, a.Current.Is) || a.Next.Is(b.Current) || b.rotated && !a.rotated
	return earlier && !Compatible(a, b)
}

// FileReader reads a master's files.
type FileReader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
}

// Kind is one use of keys.
type Kind struct {
	Read func(context.Context, FileReader) (Ring, error)
	// Files may be replaced one by one, in their order: the ring stays valid in between.
	Files func(Ring) []templates.File
	// New makes a successor for a key.
	New func(Key) (Key, error)
}
