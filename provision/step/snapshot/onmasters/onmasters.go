// Package onmasters finds, verifies and fetches the backups that lie on a cluster's masters: those
// of the schedule, their copies, and those that were taken before a change. All have the format of package backup.
package onmasters

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// KeptDir holds the backups before a change, in one directory for each cluster.
const KeptDir = layout.StateDir + "/before-change"

const scheme = string(inventory.CopyMasters) + "://"

// Backup is a backup on one master.
type Backup struct {
	Host, Dir string
	Manifest  backup.Manifest
	Encoded   []byte // the manifest's file
}

// Name is the name of its directory.
func (b Backup) Name() string { return path.Base(b.Dir) }

// URL names it to `restore --from` and `backup fetch`.
func (b Backup) URL() string { return scheme + b.Dir }

// Snapshot is the path of its snapshot on the host.
func (b Backup) Snapshot() string { return path.Join(b.Dir, backup.SnapshotFile) }

// DirOf returns the directory that a URL names on the masters, and whether it is such a URL.
func DirOf(url string) (string, bool) {
	at, err := inventory.BackupCopy{To: url}.Destination()
	return at.Dir, err == nil && at.Scheme == inventory.CopyMasters
}

// KeptStore returns the directory of a cluster's backups before a change.
func KeptStore(c *inventory.Cluster) string { return path.Join(KeptDir, c.Metadata.Name) }

// Stores returns all directories in which the masters keep a cluster's backups.
func Stores(c *inventory.Cluster) []string {
	all := []string{KeptStore(c), path.Join(templates.BackupDir, c.Metadata.Name)}
	for _, to := range c.Spec.Backup.Copies {
		dir, onMasters := DirOf(to.To)
		if store := path.Join(dir, c.Metadata.Name); onMasters && !slices.Contains(all, store) {
			all = append(all, store)
		}
	}
	return all
}

// Master is what one master holds.
type Master struct {
	ferry.Master
	ferry.Disk
	Backups []Backup        // newest first in each store
	Marks   map[string]Mark // by the name of the backup
}

// Masters is in the order of the inventory.
type Masters []Master

// Survey reads those stores on all masters. The error names the masters that it leaves out, because they did not answer.
func Survey(ctx context.Context, s *session.Session, stores ...string) (Masters, error) {
	disks, err := session.Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (ferry.Disk, error) {
		return ferry.Survey(ctx, h, stores...)
	})
	var all Masters
	for _, ih := range s.Cluster.ControlPlanes() {
		if disk, answered := disks[ih.Name]; answered {
			m := Master{Master: ferry.Master{Host: s.On(ih.Name), Address: ih.IP().String()}, Disk: disk}
			m.read(s.Cluster.Metadata.Name)
			all = append(all, m)
		}
	}
	return all, err
}

// read skips what is invalid or of another cluster, as a listing on the operator's machine does.
func (m *Master) read(cluster string) {
	m.Marks = map[string]Mark{}
	for _, file := range slices.Backward(slices.Sorted(maps.Keys(m.Files))) {
		if name, isMark := strings.CutSuffix(path.Base(file), markSuffix); isMark {
			var mark Mark
			_ = json.Unmarshal(m.Files[file], &mark) // an unreadable mark fits no change, and is removed like the others
			m.Marks[name] = mark
			continue
		}
		b := Backup{Host: m.Host.Name(), Dir: path.Dir(file), Encoded: m.Files[file]}
		var err error
		b.Manifest, err = backup.ParseManifest(b.Encoded)
		if err == nil && b.Manifest.Cluster == cluster && backup.Name(b.Manifest.Time) == b.Name() {
			m.Backups = append(m.Backups, b)
		}
	}
}

// Backups returns all backups. One that lies on several masters appears once for each.
func (all Masters) Backups() (found []Backup) {
	for _, m := range all {
		found = append(found, m.Backups...)
	}
	return found
}

// Named returns the copies of one backup.
func (all Masters) Named(name string) []Backup {
	return slices.DeleteFunc(all.Backups(), func(b Backup) bool { return b.Name() != name })
}

// WithSnapshot returns the backups that have the same snapshot as a manifest.
func (all Masters) WithSnapshot(m backup.Manifest) []Backup {
	return slices.DeleteFunc(all.Backups(), func(b Backup) bool { return b.Manifest.Snapshot.SHA256 != m.Snapshot.SHA256 })
}

// On returns the master of that name, and whether it has answered.
func (all Masters) On(name string) (Master, bool) {
	i := slices.IndexFunc(all, func(m Master) bool { return m.Host.Name() == name })
	if i < 0 {
		return Master{}, false
	}
	return all[i], true
}

// HostsOf names the masters of some backups, for a message.
func HostsOf(backups []Backup) string {
	var names []string
	for _, b := range backups {
		names = append(names, b.Host)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " and ")
}
