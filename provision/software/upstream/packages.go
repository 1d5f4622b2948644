package upstream

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/debs"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/rpms"
)

// packages are those that a bare host of the distribution lacks, for every role and for the named packages.
func (f *Fetcher) packages(d *distribution.Distribution, named []string) part {
	name := "packages for " + d.Name
	if len(named) > 0 {
		name += fmt.Sprintf(" and the inventory (%.4x)", sha256.Sum256(fmt.Append(nil, named)))
	}
	return part{name: name, changes: true, sources: f.packageSources(d), fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		index, err := f.openIndex(ctx, d, arch, archiveFetcher{f})
		if errors.Is(err, distribution.ErrSignature) {
			return nil, unverified("packages", "their index", err)
		}
		if err != nil {
			return nil, err
		}
		wanted, roles, err := packagesByRole(d.Family, index)
		if err != nil {
			return nil, err
		}
		wanted, neededBy := f.withNamedPackages(wanted, d, index, named)
		items := make([][]bundle.Item, len(wanted))
		all, ctx := errgroup.WithContext(ctx)
		for i, p := range wanted {
			all.Go(func() (err error) {
				items[i], err = f.fetchPackage(ctx, d, p, roles[p.Name], neededBy[p.Name])
				return err
			})
		}
		err = all.Wait()
		return slices.Concat(items...), err
	}}
}

func (f *Fetcher) openIndex(ctx context.Context, d *distribution.Distribution, arch string, from distribution.Fetcher) (index distribution.Index, err error) {
	options := distribution.Options{Fetcher: from, SkipSignatures: f.skips("packages")}
	if f.settings.Trust != "" {
		options.Keys = f.trust.Keys()
	} else if options.Keys, err = d.Keys(); err != nil {
		return nil, fmt.Errorf("reading the archive keys of %s: %w", d.Name, err)
	}
	if f.extra != nil {
		options.Keys = append(options.Keys, f.extra.Keys()...)
	}
	if d.Family.Format == distribution.RPM {
		return rpms.Open(ctx, d, arch, options)
	}
	return debs.Open(ctx, d, arch, options)
}

// packagesByRole returns each package once, and the roles that need it by its name.
func packagesByRole(family *distribution.Family, index distribution.Index) (all []distribution.Package, roles map[string][]inventory.Role, err error) {
	roles = map[string][]inventory.Role{}
	for _, group := range []struct {
		roles []inventory.Role
		names []string
	}{{nodes, family.NodePackages}, {[]inventory.Role{inventory.RoleLoadBalancer}, family.BalancerPackages}} {
		needed, err := index.Needs(group.names)
		if err != nil {
			return nil, nil, err
		}
		for _, p := range needed {
			if roles[p.Name] == nil {
				all = append(all, p)
			}
			roles[p.Name] = append(roles[p.Name], group.roles...)
		}
	}
	return all, roles, nil
}

// withNamedPackages adds what the named packages need, and says for each package which of them do. A name
// that the distribution lacks may be meant for hosts of another, so only a host that asks for it fails.
func (f *Fetcher) withNamedPackages(all []distribution.Package, d *distribution.Distribution, index distribution.Index, named []string) ([]distribution.Package, map[string][]string) {
	neededBy := map[string][]string{}
	for _, name := range named {
		needed, err := index.Needs([]string{name})
		if err != nil {
			cause, _, _ := strings.Cut(err.Error(), "\n")
			f.warn(fmt.Sprintf("left out the package %s for %s: %s", name, d.Name, cause))
		}
		for _, p := range needed {
			if !slices.ContainsFunc(all, func(other distribution.Package) bool { return other.Name == p.Name }) {
				all = append(all, p)
			}
			neededBy[p.Name] = append(neededBy[p.Name], name)
		}
	}
	return all, neededBy
}

func (f *Fetcher) fetchPackage(ctx context.Context, d *distribution.Distribution, p distribution.Package, roles []inventory.Role, neededBy []string) ([]bundle.Item, error) {
	file, err := f.download(ctx, p.URL, p.SHA256, p.Size)
	if err != nil {
		return nil, err
	}
	from := bundle.Origin{URL: p.URL, Mirror: f.mirrorOf(p.URL), SHA256: p.SHA256, SignatureSkipped: f.skips("packages")}
	if !from.SignatureSkipped {
		from.SignedBy = accordingTo(p.Signer, f.fileOfKey(p.Signer))
	}
	return f.cache.storeFile(bundle.Item{
		Path: path.Join("packages", strings.ReplaceAll(d.Name, " ", "-"), path.Base(p.URL)),
		Kind: bundle.KindPackage, Roles: roles, NeededBy: neededBy, Version: p.Version, Mode: 0o644, Origin: from,
		Package: &bundle.Package{Name: p.Name, Version: p.Version, Distribution: d.Name},
	}, file)
}

// fileOfKey returns the operator's file that has a signer's PGP key. signer includes the fingerprint.
func (f *Fetcher) fileOfKey(signer string) string {
	if f.extra != nil {
		for _, key := range f.extra.Keys() {
			if strings.Contains(signer, fmt.Sprintf("%X", key.PrimaryKey.Fingerprint)) {
				return f.settings.ExtraTrust
			}
		}
	}
	return f.settings.Trust
}

// archiveFetcher sends the requests of debs and rpms through the mirror.
type archiveFetcher struct{ f *Fetcher }

func (a archiveFetcher) Bytes(ctx context.Context, url string) ([]byte, error) {
	return a.f.read(ctx, url)
}

func (a archiveFetcher) File(ctx context.Context, url, sum string, size int64) (string, error) {
	return a.f.download(ctx, url, sum, size)
}
