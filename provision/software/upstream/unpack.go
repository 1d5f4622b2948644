package upstream

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/bundle"
)

// selection picks the files of an archive by their base names.
type selection struct {
	names         []string // all must be there
	otherPrograms bool
}

// unpack stores the selected files of a .tar.gz as the items that describe returns.
func (c cache) unpack(file string, wanted selection, describe func(name string) bundle.Item) ([]bundle.Item, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	var items []bundle.Item
	missing := slices.Clone(wanted.names)
	for archive := tar.NewReader(unzipped); ; {
		head, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		name := path.Base(head.Name)
		selected := slices.Contains(missing, name) || wanted.otherPrograms && head.Mode&0o100 != 0
		if head.Typeflag != tar.TypeReg || !selected {
			continue
		}
		item, err := c.store(describe(name), copying(archive))
		if err != nil {
			return nil, err
		}
		items, missing = append(items, item), slices.DeleteFunc(missing, func(n string) bool { return n == name })
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("the archive lacks %s", strings.Join(missing, ", "))
	}
	return items, nil
}
