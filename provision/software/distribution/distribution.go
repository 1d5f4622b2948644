// Package distribution is the one place that knows Linux distributions: their packages, where
// those come from, and what their hosts need beyond others. Each family is one file.
package distribution

import (
	"bytes"
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// Format is a kind of package, named as in a package URL.
type Format string

// The formats.
const (
	Deb Format = "deb"
	RPM Format = "rpm"
)

// Family holds what related distributions share.
type Family struct {
	Format Format
	// IDs are the supported values of os-release's ID. Relatives name one in ID_LIKE.
	IDs []string
	// MajorOnly is set if all point releases share their repositories.
	MajorOnly bool
	Manager   string // the program that must exist
	Install   string // the command that installs the packages named after it
	// BareHost is what every host is assumed to have.
	BareHost                       []string
	NodePackages, BalancerPackages []string
	// Brings names the commands that a minimal host lacks until it has those packages.
	Brings []string
	// Modules is the remedy for missing kernel modules.
	Modules string
	// SELinux is set if the packages and files let the cluster run while SELinux enforces.
	SELinux                  bool
	NodeFiles, BalancerFiles []templates.File
	Releases                 []Distribution
}

// families begins with the one that is assumed for an unknown distribution.
var families = []*Family{&debian, &enterprise}

// Packages returns the sorted names of the packages that the roles need.
func (f *Family) Packages(roles ...inventory.Role) []string {
	var names []string
	for _, role := range roles {
		if role == inventory.RoleLoadBalancer {
			names = append(names, f.BalancerPackages...)
		} else {
			names = append(names, f.NodePackages...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// PackagesOf returns the sorted names of the packages that a host needs. A local balancer
// needs HAProxy, but not the role of a balancer, which brings keepalived.
func (f *Family) PackagesOf(c *inventory.Cluster, h inventory.Host) []string {
	names := append(f.Packages(c.SoftwareRoles(h)...), c.PackagesOf(h)...)
	if c.HasLocalBalancer(h) {
		names = append(names, HAProxy)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// HAProxy is the name of its package in every family.
const HAProxy = "haproxy"

// Distribution is a release whose repositories are public, so that a bundle can hold its packages.
type Distribution struct {
	Name     string // "debian 12"
	Codename string // "bookworm", or "rocky9" for one without
	Family   *Family
	keyring  string // in keys/
	sources  func(d *Distribution, arch string) []Repository
	former   func(d *Distribution, arch string) []Repository // optional
}

// Repository is one source of packages.
type Repository struct {
	URL   string // "https://deb.debian.org/debian"
	Suite string // of an apt archive: "bookworm-updates"
}

// Repositories returns the release's sources, with its updates, for Go's name of an architecture.
func (d *Distribution) Repositories(arch string) []Repository { return d.sources(d, arch) }

// FormerRepositories returns where the packages were before they moved, or nil if they have not.
// Mirrors may still have them there.
func (d *Distribution) FormerRepositories(arch string) []Repository {
	if d.former == nil || slices.Equal(d.former(d, arch), d.Repositories(arch)) {
		return nil
	}
	return d.former(d, arch)
}

// Vendor returns os-release's ID.
func (d *Distribution) Vendor() string {
	vendor, _, _ := strings.Cut(d.Name, " ")
	return vendor
}

// keyrings holds the repositories' public keys. Each file says which package it came from.
//
//go:embed keys/*.asc
var keyrings embed.FS

// Keys returns the keys that sign the repositories.
func (d *Distribution) Keys() (openpgp.EntityList, error) {
	text, err := keyrings.ReadFile("keys/" + d.keyring + ".asc")
	if err != nil {
		return nil, err
	}
	return openpgp.ReadArmoredKeyRing(bytes.NewReader(text))
}

// All returns the distributions that a bundle can serve.
func All() []*Distribution { return slices.Clone(all) }

var all = func() (list []*Distribution) {
	for _, f := range families {
		for _, d := range f.Releases {
			d.Family = f
			list = append(list, &d)
		}
	}
	return list
}()

// Parse accepts a codename or a name: "bookworm", "Debian-12", "ubuntu24.04", "rocky 9.6".
func Parse(text string) (*Distribution, error) {
	squeeze := strings.NewReplacer(" ", "", "-", "", ":", "", "linux", "").Replace
	given := squeeze(strings.ToLower(text))
	var known []string
	for _, d := range all {
		name := squeeze(d.Name)
		if given == d.Codename || given == d.Vendor()+d.Codename || given == name || d.Family.MajorOnly && strings.HasPrefix(given, name+".") {
			return d, nil
		}
		known = append(known, fmt.Sprintf("%s (%s)", d.Name, d.Codename))
	}
	return nil, fmt.Errorf("no public packages are known for %q: use one of %s", text, strings.Join(known, ", "))
}
