package hostfiles

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// FromTemplates converts rendered files to files for upload.
func FromTemplates(rendered []templates.File) []host.File {
	files := make([]host.File, 0, len(rendered))
	for _, f := range rendered {
		files = append(files, host.File{Path: f.Path, Mode: f.Mode, Content: f.Content, Secret: f.Secret})
	}
	return files
}

// Differing returns the paths whose content or mode differs on the host, in one round trip.
func Differing(ctx context.Context, h host.Reader, files []host.File) ([]string, error) {
	paths := make([]string, 0, len(files))
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	seen, err := h.Stat(ctx, paths...)
	if err != nil {
		return nil, err
	}
	var differ []string
	for _, f := range files {
		at, ok := seen[f.Path]
		if !ok || at.Sum != Sum(f) || at.Mode.Perm() != f.Mode.Perm() {
			differ = append(differ, f.Path)
		}
	}
	return differ, nil
}

// Sum is the SHA-256 of what the file should hold, in hex.
func Sum(f host.File) string {
	if f.Sum != "" {
		return f.Sum
	}
	digest := sha256.Sum256(f.Content)
	return hex.EncodeToString(digest[:])
}

// SumLocal returns the SHA-256, in hex, and the size in bytes of a file on this machine.
func SumLocal(file string) (sum string, size int64, err error) {
	f, err := os.Open(file)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	h := sha256.New()
	size, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), size, err
}

// Missing returns the paths that do not exist on the host.
func Missing(ctx context.Context, h host.Reader, paths []string) ([]string, error) {
	seen, err := h.Stat(ctx, paths...)
	missing := slices.DeleteFunc(slices.Clone(paths), func(p string) bool { _, ok := seen[p]; return ok })
	return missing, err
}

// Put backs up and replaces the files that differ. It replaces none until all are uploaded.
func Put(ctx context.Context, h host.Host, files []host.File) error {
	if err := KeepReplaced(ctx, h, files); err != nil {
		return err
	}
	_, err := host.UploadAll(ctx, h, files)
	return err
}

var oursScript = shell.Script(scripts, "hostfiles/ours.sh", shell.Values{"HEADER": templates.Header})

// OursBut returns our files that match the patterns, except the wanted ones.
func OursBut(ctx context.Context, h host.Reader, patterns []string, wanted []host.File) ([]string, error) {
	out, err := h.Query(ctx, append([]string{"sh", "-c", oursScript, "ours"}, patterns...)...)
	found := strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
	return slices.DeleteFunc(found, func(name string) bool {
		return slices.ContainsFunc(wanted, func(f host.File) bool { return f.Path == name })
	}), err
}
