package onmasters

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Change describes what a backup is taken for.
type Change struct {
	// Name tells it from other changes, such as "upgrade to v1.36.3".
	Name string
	// Reuse is the age up to which an interrupted run's backup serves again. With 0, a new backup replaces it.
	Reuse time.Duration
	// Reserve is the space that the change needs on each master afterwards, in bytes.
	Reserve int64
	// Reads names a backup that the change needs, which is not pruned.
	Reads string
	// Rebuilds means that the change restores this very snapshot. The data from which it comes is
	// only moved aside, so it needs no second copy.
	Rebuilds bool
	// NoQuorum means that the API is down. Nothing waits for a second copy, or for a hash that no voter can confirm.
	NoQuorum bool
}

// Mark is the file NAME.run in the KeptStore. It says that the backup of that name belongs to a run that has
// not finished. The backup is on the masters, or on the operator's machine already.
type Mark struct {
	Change    string          `json:"change"`
	ClusterID quorum.MemberID `json:"clusterID"`
	CASHA256  string          `json:"caSHA256"`
}

const markSuffix = ".run"

// MarkOf returns the mark of a backup that was taken for a change.
func MarkOf(c Change, m backup.Manifest) Mark { return Mark{c.Name, m.ClusterID, m.CASHA256} }

// MarkFile returns the path of the mark for the backup of that name.
func MarkFile(store, name string) string { return path.Join(store, name+markSuffix) }

// Write puts the mark on a master.
func (m Mark) Write(ctx context.Context, h host.Host, store, name string) error {
	return system.WriteJSON(ctx, h, MarkFile(store, name), 0o600, m)
}

// DraftOf returns the hidden directory in which a backup is put together.
func DraftOf(dir string) string { return path.Join(path.Dir(dir), "."+path.Base(dir)+".part") }

// Commit completes a draft that has the snapshot. The mark comes first, so that no backup is taken for a finished run's.
func (b Backup) Commit(ctx context.Context, h host.Host, keys []byte, mark Mark) error {
	if err := mark.Write(ctx, h, path.Dir(b.Dir), b.Name()); err != nil {
		return err
	}
	draft := DraftOf(b.Dir)
	files := []host.File{{Path: path.Join(draft, backup.ManifestFile), Mode: 0o600, Content: b.Encoded}}
	if keys != nil {
		files = append(files, host.File{Path: path.Join(draft, backup.KeysFile), Mode: 0o600, Content: keys, Secret: true})
	}
	if _, err := host.UploadAll(ctx, h, files); err != nil {
		return err
	}
	return ferry.Commit(ctx, h, draft, b.Dir)
}

// ErrNoSpace means that no other master has the space for a copy.
var ErrNoSpace = errors.New("no other master has the space for it")

// Copy passes a backup to one other master that keeps that many bytes free, and returns that copy.
// It prefers the master that has a part of it.
func (all Masters) Copy(ctx context.Context, v Verified, mark Mark, reserve int64) (Backup, error) {
	from, _ := all.On(v.Host)
	size, draft := v.Manifest.Snapshot.Bytes, DraftOf(v.Dir)
	others := slices.DeleteFunc(slices.Clone(all), func(m Master) bool {
		return m.Host.Name() == v.Host || !slices.Contains(m.Paths, draft) && !m.Fits(size, reserve)
	})
	if len(others) == 0 {
		return Backup{}, ErrNoSpace
	}
	to := others[max(0, slices.IndexFunc(others, func(m Master) bool { return slices.Contains(m.Paths, draft) }))]
	keys, err := v.readKeys(ctx, from.Host)
	if err != nil {
		return Backup{}, err
	}
	var network ferry.Network
	file := ferry.File{Path: path.Join(draft, backup.SnapshotFile), Sum: v.Sum, Size: size}
	if err := network.Pass(ctx, from.Master, v.Snapshot(), to.Master, file); err != nil {
		return Backup{}, err
	}
	second := v.Backup
	second.Host = to.Host.Name()
	return second, second.Commit(ctx, to.Host, keys, mark)
}

// Litter returns the directories in a store that are no backups: drafts, and the rest of an interrupted removal.
// It leaves a backup alone whose manifest is there but cannot be read.
func (m Master) Litter(store string) []string {
	return slices.DeleteFunc(slices.Clone(m.Paths), func(dir string) bool {
		_, hasManifest := m.Files[path.Join(dir, backup.ManifestFile)]
		isDraft := strings.HasPrefix(path.Base(dir), ".")
		return path.Dir(dir) != store || hasManifest && !isDraft
	})
}

// Surplus returns the kept backups that a new one makes needless. A master keeps the newest beside it, the one that the
// change reads, and those that are still due on the operator's machine.
func (m Master) Surplus(c Change, due func(Backup) bool) (dirs []string) {
	for i, b := range m.Backups {
		mark, marked := m.Marks[b.Name()]
		awaited := marked && mark.Change != c.Name && due(b)
		if i > 0 && b.Name() != c.Reads && !awaited {
			dirs = append(dirs, b.Dir, MarkFile(path.Dir(b.Dir), b.Name()))
		}
	}
	return dirs
}
