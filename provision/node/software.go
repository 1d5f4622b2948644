package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
)

// packageDir holds the bundle's packages on a host until dpkg installs them.
const packageDir = layout.StateDir + "/packages"

// InstallSoftware installs the bundle's packages and binaries on a host. It skips those already
// present with the right version or checksum.
func InstallSoftware(k *Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "software", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			missing, err := missingSoftware(ctx, k, ih)
			if len(missing.differing) > 0 {
				phase.Tell(ctx, fmt.Sprintf("%s: kept binaries that differ from the bundle's: %s", ih.Name, strings.Join(missing.differing, ", ")))
			}
			return err == nil && missing.Empty(), err
		},
		Do: func(ctx context.Context) error {
			missing, err := missingSoftware(ctx, k, ih)
			if err != nil {
				return err
			}
			if k.Bundle == nil {
				return missing.NotInstalled()
			}
			h, err := k.Host(ih.Name)
			if err != nil {
				return err
			}
			phase.Expect(ctx, TotalItemSize(missing.packages)+TotalItemSize(missing.binaries))
			if err := InstallPackages(ctx, k, h, missing.packages); err != nil {
				return err
			}
			files := make([]host.File, 0, len(missing.binaries))
			for _, item := range missing.binaries {
				files = append(files, BundleFile(ctx, k, item, item.Dest, fs.FileMode(item.Mode)))
			}
			return hostfiles.Put(ctx, h, files)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return explainSoftware(ctx, k, ih) },
	}
}

func missingSoftware(ctx context.Context, k *Kit, ih inventory.Host) (softwareGaps, error) {
	h, err := k.Host(ih.Name)
	if err != nil {
		return softwareGaps{}, err
	}
	if k.Bundle == nil {
		return MissingTools(ctx, h, k.Cluster.SoftwareRoles(ih), k.Cluster.Spec.Kubernetes.Version)
	}
	var m softwareGaps
	installed, err := installedPackages(ctx, h)
	if err != nil {
		return m, err
	}
	packages, err := BundlePackagesFor(ctx, k, h, ih)
	if err != nil {
		return m, err
	}
	for _, item := range packages {
		// An installed package is left alone, whatever its version.
		if !installed[item.Package.Name] {
			m.packages = append(m.packages, item)
		}
	}
	var dests []string
	items := k.Bundle.For(k.Cluster.SoftwareRoles(ih)...)
	for _, item := range items {
		if item.Dest != "" {
			dests = append(dests, item.Dest)
		}
	}
	seen, err := h.Stat(ctx, dests...)
	if err != nil {
		return m, err
	}
	for _, item := range items {
		if item.Kind != bundle.KindBinary && item.Kind != bundle.KindCNIPlugin {
			continue
		}
		at, ok := seen[item.Dest]
		switch same := at.Sum == item.SHA256 && at.Mode.Perm() == fs.FileMode(item.Mode); {
		case ok && same:
		case ok && k.Facts[ih.Name].Node:
			m.differing = append(m.differing, item.Dest)
		default:
			m.binaries = append(m.binaries, item)
		}
	}
	return m, nil
}

// BundlePackagesFor returns the bundle's packages for a host's roles and distribution.
// Preflight checks the distribution too, but the host may have been reinstalled since.
func BundlePackagesFor(ctx context.Context, k *Kit, h host.Reader, ih inventory.Host) ([]bundle.Item, error) {
	has := k.Bundle.Manifest().Distributions()
	if len(has) == 0 {
		return k.Bundle.Packages("", k.Cluster.SoftwareRoles(ih)...), nil
	}
	release, err := h.ReadFile(ctx, "/etc/os-release")
	if err != nil {
		return nil, err
	}
	is := bundle.Distribution(release)
	if !slices.Contains(has, is) {
		return nil, fmt.Errorf("the bundle has packages for %s, the host is %s: use a bundle that has them too", strings.Join(has, ", "), is)
	}
	return k.Bundle.Packages(is, k.Cluster.SoftwareRoles(ih)...), nil
}

// installedPackages are the names of the packages that dpkg has installed.
func installedPackages(ctx context.Context, h host.Reader) (map[string]bool, error) {
	out, err := h.Query(ctx, "dpkg-query", "-W", "-f", `${Package} ${db:Status-Status}\n`)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		if name, status, _ := strings.Cut(strings.TrimSpace(line), " "); status == "installed" {
			names[name] = true
		}
	}
	return names, nil
}

// InstallPackages uploads packages and installs them with dpkg. It waits while dpkg is locked.
func InstallPackages(ctx context.Context, k *Kit, h host.Host, items []bundle.Item) error {
	if len(items) == 0 {
		return nil
	}
	files := make([]host.File, 0, len(items))
	// Debian starts haproxy at once, with a configuration that serves nothing;
	// the phase "balancer" reloads it with ours.
	argv := []string{"dpkg", "--install", "--force-confold"}
	for _, item := range items {
		at := path.Join(packageDir, path.Base(item.Path))
		files = append(files, BundleFile(ctx, k, item, at, 0o644))
		argv = append(argv, at)
	}
	if err := hostfiles.Put(ctx, h, files); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, dpkgLockTimeout)
	defer cancel()
	err := phase.Wait(ctx, phase.Check{Name: "dpkg", Run: func(ctx context.Context) error {
		_, err := h.Run(ctx, host.Command{Argv: argv, Env: map[string]string{"DEBIAN_FRONTEND": "noninteractive"}})
		if err == nil || dpkgIsLocked(err) {
			return err
		}
		return phase.Final(err)
	}})
	if err != nil {
		return fmt.Errorf("installing packages: %w", err)
	}
	return nil
}

// dpkgLockTimeout bounds the wait for another dpkg. A new machine often updates its
// packages first.
const dpkgLockTimeout = 15 * time.Minute

// dpkgIsLocked reports whether dpkg exited without changes because another dpkg or apt
// holds the lock.
func dpkgIsLocked(err error) bool {
	var run *host.RunError
	return errors.As(err, &run) && run.Code == 2 && strings.Contains(run.Stderr, "locked by another process")
}

// BundleFile returns a bundle item as a file that reports its upload progress.
func BundleFile(ctx context.Context, k *Kit, item bundle.Item, at string, mode fs.FileMode) host.File {
	return host.File{
		Path: at, Mode: mode, Sum: item.SHA256, Size: item.Size,
		Open: func() (io.ReadCloser, error) { return phase.Count(ctx, k.Bundle.Reader(item)), nil },
	}
}

// TotalItemSize returns the size of the items in bytes.
func TotalItemSize(items []bundle.Item) int64 {
	var all int64
	for _, item := range items {
		all += item.Size
	}
	return all
}

func explainSoftware(ctx context.Context, k *Kit, ih inventory.Host) ([]phase.Change, error) {
	missing, err := missingSoftware(ctx, k, ih)
	if err != nil {
		return nil, err
	}
	if k.Bundle == nil {
		return nil, missing.NotInstalled()
	}
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	var explained []phase.Change
	for _, item := range missing.packages {
		explained = append(explained, phase.Change{
			Kind: phase.ChangePackage, Name: item.Package.Name, Text: item.Package.Version,
			New: true, Bytes: item.Size,
		})
	}
	var dests []string
	for _, item := range missing.binaries {
		dests = append(dests, item.Dest)
	}
	seen, err := h.Stat(ctx, dests...)
	if err != nil {
		return nil, err
	}
	for _, item := range missing.binaries {
		_, there := seen[item.Dest]
		explained = append(explained, phase.Change{
			Kind: phase.ChangeBinary, Name: item.Dest, Text: item.Version, New: !there,
			Bytes: item.Size,
		})
	}
	return explained, nil
}
