package backup

import (
	"io"
	"slices"
	"strings"

	"filippo.io/age"
)

// ExampleRecipient is the public key in our earlier examples, and in age's own manual. Nothing is sealed for it:
// its secret key is not the user's, and may be somebody else's.
const ExampleRecipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// How a manifest names the recipients that are no public keys. The identity's name follows its prefix.
const (
	sealedForPassphrase = "passphrase"
	SealedForIdentity   = "identity "
)

// Seal says who can open a backup's keys and its sealed copies. With the zero Seal, a backup has no key archive.
type Seal struct {
	recipients []age.Recipient
	names      []string
	identity   Identity
}

// None reports whether there are no recipients.
func (s Seal) None() bool { return len(s.recipients) == 0 && s.identity.None() }

// Given reports whether the user has given a recipient or a passphrase.
func (s Seal) Given() bool { return len(s.recipients) > 0 }

// With adds the cluster's identity, which also goes into the key archive. Beside a passphrase it is no recipient,
// because age allows none.
func (s Seal) With(id Identity) Seal {
	s.identity = s.identity.With(id)
	return s
}

// WithRecipientsOf adds the public keys for which a backup's keys are sealed, so that their owners can open its copies.
func (s Seal) WithRecipientsOf(m Manifest) Seal {
	if m.Keys == nil || s.byPassphrase() {
		return s
	}
	s.recipients, s.names = slices.Clone(s.recipients), slices.Clone(s.names)
	for _, name := range m.Keys.SealedFor {
		if strings.HasPrefix(name, "age1") && !slices.Contains(s.names, name) {
			_ = s.add(name) // it was parsed when it sealed the keys
		}
	}
	return s
}

func (s Seal) byPassphrase() bool { return slices.Contains(s.names, sealedForPassphrase) }

// sealedFor lists the recipients for a manifest.
func (s Seal) sealedFor() []string {
	if s.identity.None() || s.byPassphrase() {
		return s.names
	}
	return append([]string{SealedForIdentity + s.identity.Name()}, s.names...)
}

// Encrypt returns a writer that seals a stream for the recipients. The stream is whole only after Close.
func (s Seal) Encrypt(w io.Writer) (io.WriteCloser, error) {
	if s.byPassphrase() {
		return age.Encrypt(w, s.recipients...)
	}
	all := slices.Concat(s.identity.recipients(!slices.ContainsFunc(s.recipients, isClassic)), s.recipients)
	if slices.ContainsFunc(all, isClassic) {
		for i, r := range all {
			all[i] = unlabelled{r}
		}
	}
	return age.Encrypt(w, all...)
}

func isClassic(r age.Recipient) bool {
	_, classic := r.(*age.X25519Recipient)
	return classic
}

// unlabelled hides the label by which age refuses a post-quantum recipient beside a classic one. Such a file is
// as strong as the classic key that the user has listed, and each key opens it. The inventory's check says so.
type unlabelled struct{ age.Recipient }
