// Package masterfiles keeps the files of spec.masterFiles on a master. An index beside them says which ones its
// components were started with, so a change, an edit by hand and a dropped file each show without the inventory.
package masterfiles

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// IndexPath has a name that no file of the inventory can have.
const IndexPath = inventory.MasterFilesDir + "/.index.json"

// Index has the SHA-256 of each file, by its name. It is "" from the start of a change until the restart.
type Index map[string]string

// Reader reads a master's files.
type Reader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
}

// Read returns a master's index. It is empty on a master without files, and if it is damaged.
func Read(ctx context.Context, h Reader) (Index, error) {
	content, err := system.ReadOptional(ctx, h, IndexPath)
	index := Index{}
	_ = json.Unmarshal(content, &index) // the next change writes a damaged one again
	maps.DeleteFunc(index, func(name, _ string) bool { return !inventory.IsMasterFileName(name) })
	return index, err
}

// File returns a file of the inventory as the masters get it.
func File(at string, content []byte) host.File {
	return host.File{Path: at, Mode: 0o600, Content: content, Secret: true}
}

// IndexOf describes files.
func IndexOf(files []host.File) Index {
	index := Index{}
	for _, f := range files {
		index[path.Base(f.Path)] = hostfiles.Sum(f)
	}
	return index
}

// Paths returns those of the index's files, sorted.
func (i Index) Paths() (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(i)) {
		paths = append(paths, path.Join(inventory.MasterFilesDir, name))
	}
	return paths
}

// Sum returns that of the file at a path, or "".
func (i Index) Sum(file string) string { return i[path.Base(file)] }

// Changes returns the paths of the files that wanted adds, replaces or drops.
func (i Index) Changes(wanted Index) []string {
	return slices.DeleteFunc(i.with(wanted).Paths(), func(file string) bool { return i.Sum(file) != "" && i.Sum(file) == wanted.Sum(file) })
}

func (i Index) with(other Index) Index {
	both := Index{}
	maps.Copy(both, i)
	maps.Copy(both, other)
	return both
}

func (i Index) file() host.File {
	content, _ := json.Marshal(i) // a map of strings
	return File(IndexPath, content)
}

// WithIndex returns all that a master needs whose components have not started yet.
func WithIndex(files []host.File) []host.File {
	if len(files) == 0 {
		return nil
	}
	return append(slices.Clone(files), IndexOf(files).file())
}

// Edited returns the paths of the files that somebody has changed on a master, unless to what wanted has.
func Edited(ctx context.Context, h host.Reader, wanted Index) ([]string, error) {
	index, err := Read(ctx, h)
	if err != nil || len(index) == 0 {
		return nil, err
	}
	seen, err := h.Stat(ctx, index.Paths()...)
	return slices.DeleteFunc(index.Paths(), func(file string) bool {
		is := seen[file]
		return is.Size == 0 || index.Sum(file) == "" || is.Sum == index.Sum(file) || is.Sum == wanted.Sum(file)
	}), err
}

// Change gives a running master the files, and calls restart, which must restart its components. If it is
// interrupted, the index has changes until another call has finished.
func Change(ctx context.Context, h host.Host, files []host.File, restart func() error) error {
	had, err := Read(ctx, h)
	if err != nil {
		return err
	}
	if len(had)+len(files) == 0 {
		return restart()
	}
	wanted := IndexOf(files)
	changing, dropped := had.with(wanted), []string{}
	for _, file := range had.Changes(wanted) {
		changing[path.Base(file)] = ""
		if wanted.Sum(file) == "" {
			dropped = append(dropped, file)
		}
	}
	if _, err := h.Upload(ctx, changing.file()); err != nil {
		return err
	}
	if err := hostfiles.Put(ctx, h, files); err != nil {
		return err
	}
	if len(dropped) > 0 {
		if err := system.RunAll(ctx, h, append([]string{"rm", "-f"}, dropped...)); err != nil {
			return err
		}
	}
	if err := restart(); err != nil {
		return err
	}
	_, err = h.Upload(ctx, wanted.file())
	return err
}

// Held returns the files that a master has, for a backup's sealed archive. A backup must not fail for one of them.
func Held(ctx context.Context, h Reader) (files []templates.File) {
	index, _ := Read(ctx, h)
	for _, file := range index.Paths() {
		if content, err := h.ReadFile(ctx, file); err == nil && len(content) <= MaxBytes {
			files = append(files, templates.File{Path: file, Mode: 0o600, Content: content, Secret: true})
		}
	}
	return files
}

// MaxBytes bounds all files together, because a backup's archive of keys is opened in memory.
const MaxBytes = 1 << 20
