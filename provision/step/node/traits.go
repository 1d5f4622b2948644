package node

import (
	"slices"

	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Directories that show what kind of machine a host is. The survey looks at them with its other paths.
const (
	selinuxDir = "/sys/fs/selinux/booleans"
	dnfDir     = "/etc/dnf"
)

// traits are what a host needs more for than other hosts do.
type traits struct {
	links                      declared.Links
	selinux, dnf, renewalTimer bool
	backupSchedule             bool
}

func traitsIn(seen map[string]host.FileInfo) traits {
	has := func(dir string) bool { return seen[dir].Mode.IsDir() }
	return traits{
		links: declared.LinksIn(seen), selinux: has(selinuxDir), dnf: has(dnfDir),
		renewalTimer: hasRenewalTimer(seen), backupSchedule: hasAny(seen, backupScheduleSigns),
	}
}

func hasAny(seen map[string]host.FileInfo, paths []string) bool {
	return slices.ContainsFunc(paths, func(name string) bool { _, there := seen[name]; return there })
}

// HasSELinux reports whether the host's kernel runs SELinux, enforcing or not.
func (f HostFacts) HasSELinux() bool { return f.traits.selinux }

// LinkSettingPaths returns the files for NetworkManager, networkd, udev and needrestart that a node may get. No restart is needed for them.
func LinkSettingPaths() (paths []string) { return declared.LinkSettingPaths() }
