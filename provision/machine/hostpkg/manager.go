// Package hostpkg installs system packages on a host, from its repositories or from files.
package hostpkg

import (
	"context"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// Database tells which packages a host has.
type Database interface {
	// Missing returns the names that are not completely installed.
	Missing(ctx context.Context, h host.Reader, names []string) ([]string, error)
	// Older returns the names that are installed in an older version than the given one.
	Older(ctx context.Context, h host.Reader, versions map[string]string) ([]string, error)
	// Required returns those of a bundle's packages that every host must have, given the names that
	// its roles need. The others are installed only if a dependency asks for them.
	Required(offered, needed []string) []string
}

// Manager is a host's package manager. It removes no package, and leaves no dependency broken.
type Manager interface {
	Database
	// HasRepositories reports whether the host reaches a repository. It changes nothing.
	HasRepositories(ctx context.Context, h host.Reader) (bool, error)
	InstallFromRepositories(ctx context.Context, h host.Host, names []string) error
	// InstallFiles installs the wanted packages, and those spare ones that their dependencies require.
	InstallFiles(ctx context.Context, h host.Host, wanted, spare []host.File) error
	// Updates returns how the host gets its distribution's updates.
	Updates() Updates
}

// For returns the manager of a family's packages.
func For(family *distribution.Family) Manager {
	if family.Format == distribution.RPM {
		return dnf{}
	}
	return apt{}
}
