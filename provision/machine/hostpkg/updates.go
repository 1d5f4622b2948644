package hostpkg

import "github.com/ha-install/ha-install/provision/base/shell"

// Updates are the shell scripts by which a host gets its distribution's updates. They take no arguments.
type Updates struct {
	Refresh string // fetches the repositories' indexes
	List    string // prints the packages that Install would change, one per line
	Install string // removes no package, and keeps configuration files and holds
}

var aptUpdates = shell.Script(scripts, "hostpkg/apt_unattended.sh", nil)

func (apt) Updates() Updates {
	return Updates{
		Refresh: aptRefreshScript,
		List:    aptListScript,
		Install: aptUpgradeScript,
	}
}

func (dnf) Updates() Updates {
	return Updates{
		Refresh: "exec dnf --assumeyes --refresh makecache </dev/null\n",
		List:    dnfListScript,
		Install: "exec dnf --assumeyes upgrade </dev/null\n",
	}
}

var aptRefreshScript = shell.Script(scripts, "hostpkg/apt_refresh.sh", shell.Values{"APT_UNATTENDED": aptUpdates})
var aptListScript = shell.Script(scripts, "hostpkg/apt_list.sh", shell.Values{"APT_UNATTENDED": aptUpdates})
var aptUpgradeScript = shell.Script(scripts, "hostpkg/apt_upgrade.sh", shell.Values{"APT_UNATTENDED": aptUpdates})
var dnfListScript = shell.Script(scripts, "hostpkg/dnf_list.sh", nil)
