package provision

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// ownDirs hold only ha-install's files. They get no backup copies, as some are credentials.
var ownDirs = []string{stateDir, path.Dir(templates.BackupProgram), path.Dir(templates.BackupConfigPath)}

// keepReplaced backs up the files that an upload would overwrite. That includes ours,
// which may have been edited.
func keepReplaced(ctx context.Context, h host.Host, files []host.File) error {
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
		if at := seen[f.Path]; at.Sum != "" && at.Sum != sum(f) {
			kept, err := hostfiles.Keep(ctx, h, f.Path, at)
			if err != nil {
				return err
			}
			phase.Tell(ctx, h.Name()+": the previous "+f.Path+" is kept as "+kept)
		}
	}
	return nil
}

// keepCopy copies a path, if it exists, that kubeadm is about to rewrite or delete.
func keepCopy(ctx context.Context, h host.Host, name string) error {
	seen, err := h.Stat(ctx, name)
	if at, ok := seen[name]; err != nil || !ok || !at.Mode.IsRegular() && !at.Mode.IsDir() {
		return err
	}
	kept, err := hostfiles.Keep(ctx, h, name, seen[name])
	if err == nil {
		phase.Say(ctx, name+" is kept as "+kept)
	}
	return err
}

// ownBalancer reads a host's balancer configuration, and fails if it serves anything else.
func ownBalancer(ctx context.Context, h host.Reader) (hostfiles.Balancer, error) {
	b, err := hostfiles.ReadBalancer(ctx, h)
	if err != nil {
		return b, err
	}
	var all []error
	for _, c := range b.Conflicts() {
		all = append(all, &ConflictError{What: c.What, Why: "ha-install would replace the whole file and stop that service", Run: c.Fix})
	}
	return b, phase.Join(all...)
}

// ownBalancers is ownBalancer as a gate, for workflows that rewrite balancers and have no preflight.
func (s *Site) ownBalancers(hosts []inventory.Host) phase.Check {
	return phase.Check{Name: "the balancers to serve only this cluster", Run: func(ctx context.Context) error {
		return phase.Final(s.onAll(ctx, hosts, func(ctx context.Context, _ inventory.Host, h host.Host) error {
			_, err := ownBalancer(ctx, h)
			return err
		}))
	}}
}
