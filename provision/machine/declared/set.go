// Package declared says what a host must have: files, units, kernel settings, programs, packages and images.
// Steps, plans and status compare a host with the same declaration, and Make is the only way in which a
// daemon gets new files.
package declared

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// Set is the part of a host's declaration that one step makes so.
type Set struct {
	// Name names the record of the files that their readers have not loaded yet.
	Name  string
	Files []host.File
	Stale []string // paths that must not exist
	Units []Unit
	// Switches are the kernel settings that must be 1.
	Switches []string

	// Disposable are the files that are replaced without a copy.
	Disposable []string
	// Reasons, if set, go into the record in place of the changed paths.
	Reasons []string
	// Validate runs before any file is replaced, and Load between the files and the units. Both are optional.
	Validate, Load func(ctx context.Context, changed []string) error
}

// Unit is a systemd unit that is enabled, and runs.
type Unit struct {
	Name    string // as plans print it; a service has no suffix
	MayRest bool   // something else starts it
	// Reads are the beginnings of the paths whose change it learns by the verb Reload, after the command Prepare.
	Reads   []string
	Reload  string
	Prepare []string
	// Instead, if set, tries to spare the unit that reload, and reports whether it has.
	Instead func(context.Context) bool
	Planned string // the kind of change that a plan shows for that; "" for none
}

func (u Unit) file() string {
	if path.Ext(u.Name) == "" {
		return u.Name + ".service"
	}
	return u.Name
}

func (u Unit) readsAny(paths []string) bool {
	return slices.ContainsFunc(u.Reads, func(prefix string) bool {
		return slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(p, prefix) })
	})
}

// Without returns the set without some files.
func (s Set) Without(paths ...string) Set {
	s.Files = slices.DeleteFunc(slices.Clone(s.Files), func(f host.File) bool { return slices.Contains(paths, f.Path) })
	return s
}

// Has reports whether a file is in the set.
func (s Set) Has(path string) bool {
	return slices.ContainsFunc(s.Files, func(f host.File) bool { return f.Path == path })
}

// State is a host beside a Set.
type State struct {
	Set
	// Pending are the files that differ, and those that an interrupted run has replaced and not loaded.
	Pending []string
	units   []system.Unit // in the order of Units
	off     []string      // of Switches
}

// Read compares a host with the set.
func (s Set) Read(ctx context.Context, h host.Reader) (State, error) {
	is := State{Set: s}
	var errs [3]error
	is.Pending, errs[0] = hostfiles.Pending(ctx, h, s.Name, s.Files)
	is.units, errs[1] = readUnits(ctx, h, s.Units)
	k, err := readKernel(ctx, h, s.Switches)
	is.off, errs[2] = k.off, err
	return is, cmp.Or(errs[:]...)
}

func readUnits(ctx context.Context, h host.Reader, units []Unit) ([]system.Unit, error) {
	var names []string
	for _, u := range units {
		names = append(names, u.Name)
	}
	return system.ReadUnits(ctx, h, names...)
}

// Changed returns the paths whose readers Make will tell.
func (s State) Changed() []string { return slices.Concat(s.Pending, s.Stale) }

// Done reports whether the host is as declared.
func (s State) Done() bool {
	for i, is := range s.units {
		if is.Disabled || !is.Active && !s.Units[i].MayRest {
			return false
		}
	}
	return len(s.Changed())+len(s.off) == 0
}

// ExplainUnits returns a plan's entries for the units and the kernel.
func (s State) ExplainUnits() (changes []phase.Change) {
	for i, u := range s.Units {
		switch is := s.units[i]; {
		case !is.Active && !u.MayRest:
			changes = append(changes, phase.Change{Kind: phase.ChangeStart, Name: u.Name})
		case u.Planned != "" && u.readsAny(s.Changed()):
			changes = append(changes, phase.Change{Kind: u.Planned, Name: u.Name})
		}
		if s.units[i].Active && s.units[i].Disabled {
			changes = append(changes, phase.Change{Kind: phase.ChangeRun, Name: u.Name, Text: "is enabled, so that it starts at the next boot"})
		}
	}
	if len(s.off) > 0 && !slices.Contains(s.Pending, templates.SysctlPath) { // else the file's diff shows it
		changes = append(changes, phase.Change{Kind: phase.ChangeRun, Name: strings.Join(s.off, ", "), Text: "is set to 1"})
	}
	return changes
}
