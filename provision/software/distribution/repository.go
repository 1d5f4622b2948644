package distribution

import (
	"context"
	"errors"

	"github.com/ProtonMail/go-crypto/openpgp"
)

// ErrSignature means that no known key has validly signed a repository's index.
var ErrSignature = errors.New("no valid signature by the archive's keys")

// ErrUnsigned comes with ErrSignature if the index has no signature at all.
var ErrUnsigned = errors.New("the file is not signed")

// Fetcher downloads from an archive or its mirror.
type Fetcher interface {
	Bytes(ctx context.Context, url string) ([]byte, error)
	// File returns a local file, whose sum and size it has verified.
	File(ctx context.Context, url, sha256 string, size int64) (path string, err error)
}

// Options say how a repository is read and what is trusted.
type Options struct {
	Fetcher        Fetcher
	Keys           openpgp.EntityList // see Distribution.Keys
	SkipSignatures bool               // sums, codename and expiry are still checked
}

// Package is a file to download. Signer signed its sum; it is "" if signatures were skipped.
type Package struct {
	Name, Version, URL, SHA256, Signer string
	Size                               int64
}

// Index is the content of a distribution's repositories.
type Index interface {
	// Needs returns the named packages and what they may need on a host, sorted by name.
	Needs(names []string) ([]Package, error)
}
