package hostfiles

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// ownDirs hold only ha-install's files. They get no backup copies, as some are credentials.
var ownDirs = []string{layout.StateDir, path.Dir(templates.BackupProgram), path.Dir(templates.BackupConfigPath)}

// KeepReplaced backs up the files that an upload would overwrite. That includes ours,
// which may have been edited.
func KeepReplaced(ctx context.Context, h host.Host, files []host.File) error {
	var paths []string
	for _, f := range files {
		if !slices.ContainsFunc(ownDirs, func(dir string) bool { return strings.HasPrefix(f.Path, dir+"/") }) {
			paths = append(paths, f.Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	seen, err := h.Stat(ctx, paths...)
	if err != nil {
		return err
	}
	for _, f := range files {
		if at := seen[f.Path]; at.Sum != "" && at.Sum != Sum(f) {
			kept, err := keep(ctx, h, f.Path, at)
			if err != nil {
				return err
			}
			phase.Tell(ctx, h.Name()+": the previous "+f.Path+" is kept as "+kept)
		}
	}
	return nil
}

// KeepCopy copies a path, if it exists, that kubeadm is about to rewrite or delete.
func KeepCopy(ctx context.Context, h host.Host, name string) error {
	seen, err := h.Stat(ctx, name)
	if at, ok := seen[name]; err != nil || !ok || !at.Mode.IsRegular() && !at.Mode.IsDir() {
		return err
	}
	kept, err := keep(ctx, h, name, seen[name])
	if err == nil {
		phase.Say(ctx, name+" is kept as "+kept)
	}
	return err
}

// MoveAside moves a path aside and reports the new name, since it may hold keys or data.
func MoveAside(ctx context.Context, h host.Host, path string) error {
	kept, err := h.MoveAside(ctx, path)
	if err == nil && kept != "" {
		phase.Tell(ctx, h.Name()+": "+path+" is kept as "+kept)
	}
	return err
}

// EntriesScript lists a directory's entries, one path per line, except those already moved aside.
var EntriesScript = shell.Script(scripts, "hostfiles/entries.sh", nil)

// MoveEntriesAside moves each entry aside but leaves the directory in place. containerd 2.4
// watches its CNI directory and exits when that is removed or renamed. It is then down for
// 2 s, or for good if its unit does not restart it.
func MoveEntriesAside(ctx context.Context, h host.Host, directory string) error {
	out, err := h.Query(ctx, "sh", "-c", EntriesScript, "sh", directory)
	if err != nil {
		return err
	}
	for entry := range strings.Lines(string(out)) {
		if err := MoveAside(ctx, h, strings.TrimSuffix(entry, "\n")); err != nil {
			return err
		}
	}
	return nil
}
