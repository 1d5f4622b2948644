package node

import (
	"slices"

	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// Directories that show what kind of machine a host is. The survey looks at them with its other paths.
const (
	selinuxDir = "/sys/fs/selinux/booleans"
	dnfDir     = "/etc/dnf"
)

// traits are what a host needs more for than other hosts do.
type traits struct {
	links        declared.Links
	selinux, dnf bool
	clock        clock
	timers       []string // the names of those of which it has any part
}

func traitPaths() []string {
	paths := []string{declared.LinkSigns[0], declared.LinkSigns[1], selinuxDir, dnfDir}
	for _, t := range timers {
		paths = append(paths, t.signs()...)
	}
	return append(paths, clockPaths()...)
}

func traitsOf(is gatekeeper.Host) traits {
	found := traits{links: declared.LinksIn(is.Seen), selinux: is.Seen[selinuxDir].Mode.IsDir(), dnf: is.Seen[dnfDir].Mode.IsDir()}
	found.clock = clockOf(is)
	for _, t := range timers {
		if slices.ContainsFunc(t.signs(), is.Has) {
			found.timers = append(found.timers, t.Name)
		}
	}
	return found
}

// HasSELinux reports whether the host's kernel runs SELinux, enforcing or not.
func (f HostFacts) HasSELinux() bool { return f.traits.selinux }

// LinkSettingPaths returns the files for NetworkManager, networkd, udev and needrestart that a node may get. No restart is needed for them.
func LinkSettingPaths() (paths []string) { return declared.LinkSettingPaths() }
