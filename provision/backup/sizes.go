package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// SizesIn returns the names in a directory with their sizes, or none if it is missing. It follows links.
func SizesIn(dir string) (map[string]int64, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		info, err := os.Stat(filepath.Join(dir, e.Name()))
		switch gone := errors.Is(err, fs.ErrNotExist); {
		case gone && e.Type() == fs.ModeSymlink:
			continue
		case gone: // what has replaced it meanwhile is not among the entries
			return SizesIn(dir)
		}
		if err != nil {
			return nil, err
		}
		sizes[e.Name()] = info.Size()
	}
	return sizes, err
}

// CheckSizes compares the listing of a backup's directory with the manifest. It finds a missing or truncated file
// without reading it.
func (m Manifest) CheckSizes(sizes map[string]int64) error {
	for _, part := range m.Parts() {
		switch size, there := sizes[part]; {
		case part == ManifestFile:
		case !there:
			return fmt.Errorf("%s is missing", part)
		case size != m.Size(part):
			return fmt.Errorf("%s has %d bytes instead of %d", part, size, m.Size(part))
		}
	}
	return nil
}
