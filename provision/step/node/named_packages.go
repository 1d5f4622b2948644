package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// offerNamed adds the packages that the inventory names. What they depend on is only spare, since the
// host may have something else that does as well.
func (p *hostPackages) offerNamed(software *bundle.Bundle, names []string) {
	ours := packageNames(p.offered)
	for _, item := range software.NamedPackages(p.platform.Name, names) {
		if !slices.Contains(ours, item.Package.Name) {
			p.offered, p.spare = append(p.offered, item), append(p.spare, item.Package.Name)
		}
	}
	p.spare = without(p.spare, names)
}

// missingNamed returns the packages that the inventory names for a host, and that it lacks.
func missingNamed(ctx context.Context, s *session.Session, ih inventory.Host) ([]string, error) {
	names := s.Cluster.PackagesOf(ih)
	if len(names) == 0 {
		return nil, nil
	}
	platform, err := s.Platform(ctx, ih.Name)
	if err != nil {
		return nil, err
	}
	return hostpkg.For(platform.Family).Missing(ctx, s.On(ih.Name), names)
}

// requireNamed fails if a host lacks a named package although the package manager has succeeded. Every
// later run would install it again.
func requireNamed(ctx context.Context, k *Kit, ih inventory.Host) error {
	missing, err := missingNamed(ctx, k.Session, ih)
	if err != nil || len(missing) == 0 {
		return err
	}
	return fmt.Errorf("still has no package called %s\nwhy: a package of another name may provide it\nrun: name that package in the inventory, then the same command again", strings.Join(missing, ", "))
}

// checkNamedHaveSource is for preflight. software is nil if the hosts must have everything installed.
func checkNamedHaveSource(ctx context.Context, s *session.Session, ih inventory.Host, software *bundle.Bundle) error {
	missing, err := missingNamed(ctx, s, ih)
	if err != nil || len(missing) == 0 {
		return err
	}
	if software == nil {
		return softwareGaps{tools: missing}.NotInstalled()
	}
	platform, err := s.Platform(ctx, ih.Name)
	if err != nil {
		return err
	}
	offered := append(software.NamedPackages(platform.Name, missing), software.Packages(platform.Name, s.Cluster.SoftwareRoles(ih)...)...)
	if missing = without(missing, packageNames(offered)); len(missing) == 0 {
		return nil
	}
	if s.Cluster.Spec.Software.Source != inventory.SourceUpstream {
		return fmt.Errorf("the bundle has no package %s for %s", strings.Join(missing, ", "), platform.Name)
	}
	if has, err := hostpkg.For(platform.Family).HasRepositories(ctx, s.On(ih.Name)); has || err != nil {
		return err
	}
	return fmt.Errorf("found no package %s for %s, and the host reaches no repository", strings.Join(missing, ", "), platform.Name)
}
