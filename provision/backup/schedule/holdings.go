package schedule

import (
	"bytes"
	"context"
	"embed"
	"encoding/base64"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/base/shell"
)

//go:embed *.sh
var scripts embed.FS

// holdingsScript lists a master's scheduled backups and its log.
var holdingsScript = shell.Script(scripts, "schedule/holdings.sh", nil)

// Querier runs a command that changes nothing on a master.
type Querier interface {
	Query(ctx context.Context, argv ...string) ([]byte, error)
}

// ReadMaster lists what a master holds in its directory of backups, with one command.
func ReadMaster(ctx context.Context, master Querier, directory, cluster string) (restorable.Holdings, error) {
	out, err := master.Query(ctx, "sh", "-c", holdingsScript, "ha-install-holdings", path.Join(directory, cluster))
	if err != nil {
		return restorable.Holdings{}, err
	}
	l := listing{directory: directory, sizes: map[string]map[string]int64{}, manifests: map[string][]byte{}}
	for line := range strings.Lines(string(out)) {
		kind, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		value, file, _ := strings.Cut(rest, " ")
		switch file = path.Join(cluster, file); kind {
		case "file":
			err = l.addFile(file, value)
		case "manifest":
			l.manifests[path.Dir(file)], err = base64.StdEncoding.DecodeString(value)
		}
		if err != nil {
			return restorable.Holdings{}, fmt.Errorf("its list of backups has the line %.80q: %w", line, err)
		}
	}
	return restorable.ReadNewest(ctx, l, cluster)
}

// ReadDestination lists as much of a destination as its newest moment depends on.
func ReadDestination(ctx context.Context, name, cluster string, open func(context.Context) (*copies.Place, error)) Listed {
	place, err := open(ctx)
	if err != nil {
		return Listed{Name: name, Err: err}
	}
	defer place.Close()
	held, err := restorable.ReadNewest(ctx, place, cluster)
	return Listed{name, held, err}
}

// listing is the output of holdingsScript, as a restorable.Place.
type listing struct {
	directory string
	sizes     map[string]map[string]int64 // by directory, and by name
	manifests map[string][]byte           // by directory
}

// addFile also adds the directories above the file.
func (l listing) addFile(file, sizeText string) error {
	size, err := strconv.ParseInt(sizeText, 10, 64)
	for dir := path.Dir(file); dir != file; file, dir, size = dir, path.Dir(dir), 0 {
		if l.sizes[dir] == nil {
			l.sizes[dir] = map[string]int64{}
		}
		l.sizes[dir][path.Base(file)] = size
	}
	return err
}

func (l listing) ListSizes(_ context.Context, dir string) (map[string]int64, error) {
	return l.sizes[dir], nil
}

func (l listing) Backups(context.Context, string) (all []backup.Entry, _ error) {
	for _, dir := range slices.Backward(slices.Sorted(maps.Keys(l.manifests))) {
		e := backup.Entry{Path: path.Join(l.directory, dir)}
		e.Manifest, _, e.Err = backup.ReadManifest(bytes.NewReader(l.manifests[dir]), path.Base(dir))
		e.Incomplete = e.Manifest.CheckSizes(l.sizes[dir])
		all = append(all, e)
	}
	return all, nil
}
