package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// HeldBackup is a backup on one master, intact or not. Its Path is its masters:// URL.
type HeldBackup struct {
	backup.Entry
	Host         string
	BeforeChange bool
}

// ListOnMasters returns all that the masters hold: scheduled backups, copies, and the backups before a change.
// It asks each master once. The error names those that do not answer.
func ListOnMasters(ctx context.Context, s *session.Session) (all []HeldBackup, _ error) {
	masters, err := onmasters.Survey(ctx, s, onmasters.Stores(s.Cluster)...)
	for _, m := range masters {
		for _, dir := range m.Paths {
			if backup.IsName(path.Base(dir)) {
				all = append(all, HeldBackup{entryOn(m.Disk, dir), m.Host.Name(), path.Dir(dir) == onmasters.KeptStore(s.Cluster)})
			}
		}
	}
	return all, err
}

func entryOn(disk ferry.Disk, dir string) backup.Entry {
	e := backup.Entry{Path: onmasters.Backup{Dir: dir}.URL()}
	manifest, there := disk.Files[path.Join(dir, backup.ManifestFile)]
	if !there {
		e.Err = errors.New(backup.ManifestFile + " is missing")
		return e
	}
	if e.Manifest, _, e.Err = backup.ReadManifest(bytes.NewReader(manifest), path.Base(dir)); e.Err != nil {
		return e
	}
	sizes := map[string]int64{}
	for _, part := range e.Manifest.Parts() {
		if size, there := disk.Sizes[path.Join(dir, part)]; there {
			sizes[part] = size
		}
	}
	e.Incomplete = e.Manifest.CheckSizes(sizes)
	return e
}

// FetchNamed is FetchBackup for a name alone. If no location has an intact copy, it tries the masters' own directories.
func FetchNamed(ctx context.Context, s *session.Session, o CopyOptions, name, directory string, want backup.Expected) (r backup.Report, elsewhere error) {
	if len(o.To) > 0 {
		r, elsewhere = FetchBackup(ctx, s, o, name, directory, want)
		if elsewhere == nil || ctx.Err() != nil || errors.As(elsewhere, new(*backup.LocalError)) {
			return r, elsewhere
		}
	}
	masters, silent := onmasters.Survey(ctx, s, onmasters.Stores(s.Cluster)...)
	if held := masters.Named(name); len(held) > 0 {
		return onmasters.Fetch(ctx, s, held, directory, want)
	}
	if elsewhere != nil {
		return r, elsewhere
	}
	// The masters' errors are only quoted: the backup is missing, whichever host is off.
	text := fmt.Sprintf("no master that answers has %s, and no copy location is configured; pass --copy-to, or list locations in spec.backup.copies", name)
	if silent != nil {
		text += "\n" + silent.Error()
	}
	return r, errors.New(text)
}
