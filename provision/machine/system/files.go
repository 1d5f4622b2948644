package system

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// FileReader reads a host's files, over a connection or on the host itself.
type FileReader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
}

// Exists reports whether a host has any of the paths.
func Exists(ctx context.Context, h host.Reader, paths ...string) (bool, error) {
	seen, err := h.Stat(ctx, paths...)
	return len(seen) > 0, err
}

// Has is Exists as a question to many hosts.
func Has(path string) func(context.Context, inventory.Host, host.Host) (bool, error) {
	return func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) { return Exists(ctx, h, path) }
}

// ReadOptional returns nil for a missing file and with any error, and never for an empty file.
func ReadOptional(ctx context.Context, h FileReader, path string) ([]byte, error) {
	switch content, err := h.ReadFile(ctx, path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return append([]byte{}, content...), nil
	}
}

// ReadAll reads the files at once, and returns those that exist by path.
func ReadAll(ctx context.Context, h FileReader, paths ...string) (map[string][]byte, error) {
	contents, err := parallel.Try(parallel.All, paths, func(path string) ([]byte, error) { return ReadOptional(ctx, h, path) })
	files := map[string][]byte{}
	for i, content := range contents {
		if content != nil {
			files[paths[i]] = content
		}
	}
	return files, err
}

// ReadCertificate returns the first certificate of a file.
func ReadCertificate(ctx context.Context, h FileReader, path string) (*x509.Certificate, error) {
	content, err := h.ReadFile(ctx, path)
	if err != nil {
		return nil, err
	}
	chain, err := certutil.ParseCertsPEM(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return chain[0], nil
}

// WriteJSON replaces a record.
func WriteJSON[T any](ctx context.Context, h host.Host, path string, mode fs.FileMode, record T) error {
	content, err := json.Marshal(record)
	if err == nil {
		_, err = h.Upload(ctx, host.File{Path: path, Mode: mode, Content: content})
	}
	return err
}
