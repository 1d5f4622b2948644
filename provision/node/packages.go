package node

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostpkg"
	"github.com/ha-install/ha-install/provision/layout"
)

// packageDir holds the bundle's packages on a host until dpkg installs them.
const packageDir = layout.StateDir + "/packages"

// missingPackages finds the packages that a host lacks. An installed package is left alone,
// whatever its version.
func missingPackages(ctx context.Context, k *Kit, h host.Reader, ih inventory.Host) (m softwareGaps, err error) {
	if k.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		m.fromRepositories, err = hostpkg.Missing(ctx, h, hostpkg.Wanted(k.Cluster.SoftwareRoles(ih)))
		return m, err
	}
	items, err := BundlePackagesFor(ctx, k, h, ih)
	if err == nil {
		m.packages, err = notInstalled(ctx, h, items)
	}
	return m, err
}

// chooseSource turns to the bundle if the host has no repositories. Done does not call it,
// because asking an offline host takes seconds.
func (m *softwareGaps) chooseSource(ctx context.Context, k *Kit, h host.Reader, ih inventory.Host) error {
	if len(m.fromRepositories) == 0 {
		return nil
	}
	if has, err := hostpkg.HasRepositories(ctx, h); has || err != nil {
		return err
	}
	var distribution string
	if len(k.Bundle.Manifest().Distributions()) > 0 {
		release, err := h.ReadFile(ctx, "/etc/os-release")
		if err != nil {
			return err
		}
		distribution = bundle.Distribution(release)
	}
	items := k.Bundle.Packages(distribution, k.Cluster.SoftwareRoles(ih)...)
	offered := packageNames(items)
	absent := slices.DeleteFunc(slices.Clone(m.fromRepositories), func(name string) bool { return slices.Contains(offered, name) })
	if len(absent) > 0 {
		return fmt.Errorf("found no source for the packages %s\nwhy: %s reaches no package repository, and the downloaded software does not include them. "+
			"Try again, or install them on the host.\nrun: sudo apt-get update && sudo apt-get install %s",
			strings.Join(absent, ", "), ih.Name, strings.Join(absent, " "))
	}
	items, err := notInstalled(ctx, h, items)
	m.packages, m.fromRepositories = items, nil
	return err
}

func notInstalled(ctx context.Context, h host.Reader, items []bundle.Item) ([]bundle.Item, error) {
	missing, err := hostpkg.Missing(ctx, h, packageNames(items))
	return slices.DeleteFunc(items, func(item bundle.Item) bool { return !slices.Contains(missing, item.Package.Name) }), err
}

func packageNames(items []bundle.Item) []string {
	var names []string
	for _, item := range items {
		names = append(names, item.Package.Name)
	}
	return names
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

// InstallPackages installs items, and the bundle's other packages if a dependency requires them.
// Debian starts haproxy at once, with a configuration that serves nothing; the phase "balancer"
// reloads it with ours.
func InstallPackages(ctx context.Context, k *Kit, h host.Host, ih inventory.Host, items []bundle.Item) error {
	if len(items) == 0 {
		return nil
	}
	all, err := BundlePackagesFor(ctx, k, h, ih)
	if err != nil {
		return err
	}
	names := packageNames(items)
	var wanted, spare []host.File
	for _, item := range all {
		file := BundleFile(ctx, k, item, path.Join(packageDir, path.Base(item.Path)), 0o644)
		if slices.Contains(names, item.Package.Name) {
			wanted = append(wanted, file)
		} else {
			spare = append(spare, file)
		}
	}
	return hostpkg.InstallFiles(ctx, h, wanted, spare)
}
