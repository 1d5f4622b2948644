package node

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// packageDir holds the bundle's packages on a host until they are installed.
const packageDir = layout.StateDir + "/packages"

// hostPackages is one host's package manager, and what the bundle has for that host.
type hostPackages struct {
	hostpkg.Manager
	host     host.Host
	platform session.Platform
	needed   []string // by the host's roles, or by the inventory
	offered  []bundle.Item
	spare    []string // of those: installed only if a dependency asks for them
}

// packagesOf fails if a bundle has packages, but none for the host's distribution. Preflight
// checks that too, but the host may have been reinstalled since.
func packagesOf(ctx context.Context, k *Kit, ih inventory.Host) (p hostPackages, err error) {
	p.host = k.On(ih.Name)
	if p.platform, err = k.Platform(ctx, ih.Name); err != nil {
		return p, err
	}
	software, err := k.SoftwareOf(ctx, ih)
	if err != nil {
		return p, err
	}
	roles := k.Cluster.SoftwareRoles(ih)
	p.Manager, p.needed, p.offered = hostpkg.For(p.platform.Family), p.platform.PackagesOf(k.Cluster, ih), software.Packages(p.platform.Name, roles...)
	if k.Cluster.HasLocalBalancer(ih) { // a bundle does not tell HAProxy's libraries from keepalived's
		own := append(packageNames(p.offered), distribution.HAProxy)
		p.offered = software.Packages(p.platform.Name, append(roles, inventory.RoleLoadBalancer)...)
		p.spare = without(packageNames(p.offered), own)
	}
	if k.Facts[ih.Name].Adopted { // it has all the rest from its owner
		p.needed, p.spare = k.Cluster.PackagesOf(ih), packageNames(p.offered)
	}
	p.offerNamed(software, k.Cluster.PackagesOf(ih))
	has := software.Manifest().Distributions()
	if k.Cluster.Spec.Software.Source != inventory.SourceUpstream && !k.Facts[ih.Name].Adopted && len(has) > 0 && !slices.Contains(has, p.platform.Name) {
		return p, fmt.Errorf("the bundle has packages for %s, the host is %s: use a bundle that has them too", strings.Join(has, ", "), p.platform.Name)
	}
	return p, nil
}

// named returns the offered packages of those names.
func (p hostPackages) named(names []string) []bundle.Item {
	return slices.DeleteFunc(slices.Clone(p.offered), func(item bundle.Item) bool { return !slices.Contains(names, item.Package.Name) })
}

func (p hostPackages) required() []string {
	return p.Required(without(packageNames(p.offered), p.spare), p.needed)
}

func without(names, others []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(others, name) })
}

// notInstalled returns the bundle's packages that the host must have and lacks.
func (p hostPackages) notInstalled(ctx context.Context) ([]bundle.Item, error) {
	missing, err := p.Missing(ctx, p.host, p.required())
	return p.named(missing), err
}

// missingPackages finds the packages that a host lacks. An installed package is left alone,
// whatever its version.
func missingPackages(ctx context.Context, k *Kit, ih inventory.Host) (m softwareGaps, err error) {
	p, err := packagesOf(ctx, k, ih)
	switch {
	case err != nil:
	case k.Facts[ih.Name].Adopted:
		if m.fromRepositories, err = missingNamed(ctx, k.Session, ih); err == nil && !k.Facts[ih.Name].Node {
			m.kubernetes, err = OlderKubernetes(ctx, k, ih)
		}
	case k.Cluster.Spec.Software.Source == inventory.SourceUpstream:
		m.fromRepositories, err = p.Missing(ctx, p.host, p.needed)
		m.fromRepositories = append(m.fromRepositories, lastPreflight(k).PackagesFor(ih.Name)...)
	default:
		m.packages, err = p.notInstalled(ctx)
	}
	return m, err
}

// chooseSource turns to the bundle if the host has no repositories. Done does not call it,
// because asking an offline host takes seconds.
func (m *softwareGaps) chooseSource(ctx context.Context, k *Kit, ih inventory.Host) error {
	if len(m.fromRepositories) == 0 {
		return nil
	}
	p, err := packagesOf(ctx, k, ih)
	if err != nil {
		return err
	}
	if has, err := p.HasRepositories(ctx, p.host); has || err != nil {
		return err
	}
	offered := packageNames(p.offered)
	absent := slices.DeleteFunc(slices.Clone(m.fromRepositories), func(name string) bool { return slices.Contains(offered, name) })
	if len(absent) > 0 {
		return fmt.Errorf("found no source for the packages %s\nwhy: %s reaches no package repository, and the downloaded software does not include them. "+
			"Try again, or install them on the host.\nrun: sudo %s %s",
			strings.Join(absent, ", "), ih.Name, p.platform.Install, strings.Join(absent, " "))
	}
	m.fromRepositories = nil
	m.packages, err = p.notInstalled(ctx)
	return err
}

func packageNames(items []bundle.Item) []string {
	var names []string
	for _, item := range items {
		names = append(names, item.Package.Name)
	}
	return names
}

// OlderPackages returns the bundle's packages that a host has in an older version.
func OlderPackages(ctx context.Context, k *Kit, ih inventory.Host) ([]bundle.Item, error) {
	p, err := packagesOf(ctx, k, ih)
	if err != nil {
		return nil, err
	}
	versions := map[string]string{}
	for _, item := range p.named(p.required()) {
		versions[item.Package.Name] = item.Package.Version
	}
	older, err := p.Older(ctx, p.host, versions)
	return p.named(older), err
}

// installFromRepositories installs packages from the host's own repositories.
func installFromRepositories(ctx context.Context, k *Kit, ih inventory.Host, names []string) error {
	if len(names) == 0 {
		return nil
	}
	p, err := packagesOf(ctx, k, ih)
	if err != nil {
		return err
	}
	return p.InstallFromRepositories(ctx, p.host, names)
}

// InstallPackages installs items, and the bundle's other packages if a dependency requires them.
// Debian starts haproxy at once, with a configuration that serves nothing; the phase "balancer"
// reloads it with ours.
func InstallPackages(ctx context.Context, k *Kit, ih inventory.Host, items []bundle.Item) error {
	if len(items) == 0 {
		return nil
	}
	p, err := packagesOf(ctx, k, ih)
	if err != nil {
		return err
	}
	names := packageNames(items)
	var wanted, spare []host.File
	for _, item := range p.offered {
		file := BundleFile(ctx, k, item, path.Join(packageDir, path.Base(item.Path)), 0o644)
		if slices.Contains(names, item.Package.Name) {
			wanted = append(wanted, file)
		} else {
			spare = append(spare, file)
		}
	}
	h, err := SoftwareHost(k, ih, RunsEtcd(k, ih))
	if err != nil {
		return err
	}
	return p.InstallFiles(ctx, h, wanted, spare)
}
