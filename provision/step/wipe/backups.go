package wipe

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// holdings are a master's backups of this cluster.
type holdings struct {
	paths  []string           // to delete
	left   []string           // what stays, each with the reason
	sole   []onmasters.Backup // those below paths of which no copy would stay on a master
	hasLog bool
}

func (l Leaver) findBackups(ctx context.Context) (held holdings, _ error) {
	if l.Host.Role != inventory.RoleControlPlane {
		return held, nil
	}
	own, shared, err := l.findStores(ctx)
	if err != nil {
		return held, err
	}
	for _, store := range shared {
		held.left = append(held.left, store+", which other hosts may share")
	}
	if len(own) == 0 {
		return held, nil
	}
	names := append(inventory.HostNames(l.Staying), l.Host.Name)
	asked := l.Session.Only(func(ih inventory.Host) bool { return slices.Contains(names, ih.Name) })
	masters, err := onmasters.Survey(ctx, asked, onmasters.Stores(asked.Cluster)...)
	m, answered := masters.On(l.Host.Name) // the copies of another that is silent do not count
	if !answered {
		return held, err
	}
	for _, store := range own {
		held.add(m, store)
		uploads, err := find(ctx, l.Session.On(l.Host.Name), literal.Replace(store)+"/.*Z.*.part") // the survey lacks them
		if err != nil {
			return held, err
		}
		for _, e := range uploads {
			if backup.IsDraftName(path.Base(e.path)) {
				held.paths = append(held.paths, e.path)
			}
		}
	}
	if log := logDir(asked.Cluster); slices.Contains(own, path.Dir(log)) {
		if held.hasLog, err = system.Exists(ctx, l.Session.On(l.Host.Name), log); err != nil {
			return held, err
		}
	}
	if held.hasLog {
		held.paths = append(held.paths, logDir(asked.Cluster))
	}
	doomed := func(b onmasters.Backup) bool { return b.Host == l.Host.Name && slices.Contains(own, path.Dir(b.Dir)) }
	for _, b := range m.Backups {
		stays := func(other onmasters.Backup) bool {
			return !doomed(other) && other.Manifest.Digest == b.Manifest.Digest && isComplete(masters, other)
		}
		if doomed(b) && isComplete(masters, b) && !slices.ContainsFunc(masters.Named(b.Name()), stays) {
			held.sole = append(held.sole, b)
		}
	}
	return held, nil
}

// findStores splits the host's stores of backups into those on its own disk, and those that others may use.
func (l Leaver) findStores(ctx context.Context) (own, shared []string, _ error) {
	stores := onmasters.Stores(l.Session.Cluster)
	var patterns, seenByOthers []string
	for _, store := range stores {
		patterns = append(patterns, literal.Replace(store))
	}
	found, err := find(ctx, l.Session.On(l.Host.Name), patterns...)
	if err != nil || len(found) == 0 {
		return nil, nil, err
	}
	for _, ih := range l.Session.Connected(l.Staying) { // a container's bind mount looks like a disk of its own
		theirs, err := find(ctx, l.Session.On(ih.Name), patterns...)
		if err != nil {
			return nil, nil, err
		}
		for _, e := range theirs {
			seenByOthers = append(seenByOthers, e.identity)
		}
	}
	for _, e := range found {
		if e.mounted || slices.Contains(seenByOthers, e.identity) {
			shared = append(shared, e.path)
		} else {
			own = append(own, e.path)
		}
	}
	return own, shared, nil
}

// literal makes a path a pattern that matches only itself.
var literal = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]")

// add takes only backups and drafts, because a store in the user's directory may have other files.
func (h *holdings) add(m onmasters.Master, store string) {
	for _, dir := range m.Paths {
		if path.Dir(dir) != store {
			continue
		}
		_, hasManifest := m.Files[path.Join(dir, backup.ManifestFile)]
		if hasManifest && !slices.ContainsFunc(m.Backups, func(b onmasters.Backup) bool { return b.Dir == dir }) {
			h.left = append(h.left, dir+", whose manifest this release cannot read")
		} else {
			h.paths = append(h.paths, dir)
		}
	}
}

func isComplete(masters onmasters.Masters, b onmasters.Backup) bool {
	m, _ := masters.On(b.Host)
	hasKeys := b.Manifest.Keys == nil || m.Sizes[path.Join(b.Dir, backup.KeysFile)] > 0
	return hasKeys && m.Sizes[b.Snapshot()] == b.Manifest.Snapshot.Bytes
}

// rescue brings this machine what only the host has. A backup that cannot ever be fetched stays where it is.
func (l Leaver) rescue(ctx context.Context, held *holdings) error {
	keep := func(b onmasters.Backup, why string) {
		held.paths = slices.DeleteFunc(held.paths, func(dir string) bool { return dir == b.Dir })
		held.left = append(held.left, b.Dir+", "+why)
	}
	for _, b := range held.sole {
		if b.IsIn(l.Directory) {
			continue
		}
		if _, taken := backup.In(l.Directory, b.Manifest.Cluster).Named(b.Name()); taken {
			keep(b, "because this machine has another backup of that name")
			continue
		}
		_, err := onmasters.Fetch(ctx, l.Session, []onmasters.Backup{b}, l.Directory, backup.Expected{Cluster: b.Manifest.Cluster})
		if _, damaged := errors.AsType[*backup.DamagedError](err); damaged {
			keep(b, "which is damaged")
			continue
		}
		if err != nil {
			return err
		}
		phase.Tell(ctx, fmt.Sprintf("moved the backup %s from %s to %s", b.Name(), b.Host, b.PathIn(l.Directory)))
	}
	if !held.hasLog {
		return nil
	}
	return l.rescueLog(ctx)
}
