// Package mirror publishes software in upstream's layout and serves it as upstream's servers do.
// The paths are written out here, not taken from the client, so that a mistake in one shows.
package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/test/fake/signer"
)

// Mirror is a directory of files and images, signed with keys of its own.
type Mirror struct {
	dir    string
	signer *signer.Signer
}

// Open creates the directory and its keys if they are missing.
func Open(dir string) (*Mirror, error) {
	s, err := signer.Open(filepath.Join(dir, "keys"))
	if err != nil {
		return nil, err
	}
	m := &Mirror{dir: dir, signer: s}
	if _, err := os.Stat(m.Trust()); err == nil {
		return m, nil
	}
	return m, m.put(".", Files{"trust.pem": s.Trust()})
}

// Trust is the file for spec.software.trust.
func (m *Mirror) Trust() string { return filepath.Join(m.dir, "trust.pem") }

// Files are contents by path.
type Files map[string][]byte

func (m *Mirror) put(dir string, files Files) error {
	for name, content := range files {
		file := filepath.Join(m.dir, dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file+".part", content, 0o644); err != nil {
			return err
		}
		if err := os.Rename(file+".part", file); err != nil {
			return err
		}
	}
	return nil
}

// Put publishes files below upstream's URL without its scheme.
func (m *Mirror) Put(dir string, files Files) error { return m.put("files/"+dir, files) }

// published returns the files below dir whose names match a pattern.
func (m *Mirror) published(dir, pattern string) (Files, error) {
	tree, files := os.DirFS(filepath.Join(m.dir, "files", dir)), Files{}
	names, err := fs.Glob(tree, pattern)
	for _, name := range names {
		if files[name], err = fs.ReadFile(tree, name); err != nil {
			break
		}
	}
	return files, err
}

func sum(content []byte) string {
	digest := sha256.Sum256(content)
	return hex.EncodeToString(digest[:])
}
