package hostpkg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/debs"
)

var controlsScript = shell.Script(scripts, "hostpkg/dpkg_controls.sh", nil)

// InstallFiles uploads and installs the wanted packages, and those spare ones that their
// dependencies require. If a dependency would break, it installs nothing. It waits for dpkg's
// lock and finishes an interrupted dpkg.
func (apt) InstallFiles(ctx context.Context, h host.Host, wanted, spare []host.File) error {
	if len(wanted) == 0 {
		return nil
	}
	try := func(files []host.File) error {
		if _, err := host.UploadAll(ctx, h, files); err != nil {
			return err
		}
		// Each attempt checks again, because the lock's holder changes packages.
		return whenUnlocked(ctx, func(ctx context.Context) error { return checkAndInstall(ctx, h, files, len(wanted)) })
	}
	err := try(wanted)
	if _, refused := errors.AsType[*dependencyError](err); refused && len(spare) > 0 {
		return try(slices.Concat(wanted, spare))
	}
	return err
}

// checkAndInstall installs files[:wanted], and what they need of the other files.
func checkAndInstall(ctx context.Context, h host.Host, files []host.File, wanted int) error {
	_, unfinished, err := readStates(ctx, h)
	if err == nil && unfinished {
		err = configurePending(ctx, h)
	}
	if err != nil {
		return err
	}
	offered, database, err := readControls(ctx, h, files)
	if err != nil {
		return err
	}
	batches, err := plan(database, offered[:wanted], offered[wanted:])
	if err != nil {
		return err
	}
	for _, batch := range batches {
		argv := []string{"dpkg", "--install", "--force-confold"}
		for _, c := range batch {
			argv = append(argv, files[slices.Index(offered, c)].Path)
		}
		if err := run(ctx, h, argv...); err != nil {
			return err
		}
		for _, c := range batch {
			if slices.Contains(offered[wanted:], c) {
				phase.Tell(ctx, fmt.Sprintf("%s: also installed %s %s, to satisfy a dependency", h.Name(), c.Name, c.Version))
			}
		}
	}
	if unfinished {
		return configurePending(ctx, h)
	}
	return nil
}

func readControls(ctx context.Context, h host.Reader, files []host.File) (offered, database []*debs.Control, err error) {
	argv := []string{"sh", "-c", controlsScript, "dpkg-controls"}
	for _, f := range files {
		argv = append(argv, f.Path)
	}
	out, err := h.Query(ctx, argv...)
	if err != nil {
		return nil, nil, err
	}
	all, err := debs.ReadControls(bytes.NewReader(out))
	if err != nil {
		return nil, nil, err
	}
	if len(all) < len(files) {
		return nil, nil, fmt.Errorf("dpkg-deb described %d of %d packages", len(all), len(files))
	}
	return all[:len(files)], all[len(files):], nil
}
