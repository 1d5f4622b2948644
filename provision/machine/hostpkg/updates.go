package hostpkg

// Updates are the shell scripts by which a host gets its distribution's updates. They take no arguments.
type Updates struct {
	Refresh string // fetches the repositories' indexes
	List    string // prints the packages that Install would change, one per line
	Install string // removes no package, and keeps configuration files and holds
}

// aptUpdates keeps needrestart from restarting containerd, HAProxy or sshd behind our back.
const aptUpdates = `set -eu
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
get() { apt-get --quiet --yes -o DPkg::Lock::Timeout=900 -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold "$@" </dev/null; }
`

func (apt) Updates() Updates {
	return Updates{
		// Without that option, apt succeeds although it reached no repository.
		Refresh: aptUpdates + "get -o APT::Update::Error-Mode=any update\n",
		List: aptUpdates + `plan=$(get --simulate --with-new-pkgs --fix-broken upgrade)
echo "$plan" | awk '/^(Inst|Conf) / && !seen[$2]++ { print $2 }'
`,
		Install: aptUpdates + `dpkg --force-confold --configure --pending || true
get --with-new-pkgs --fix-broken upgrade
`,
	}
}

func (dnf) Updates() Updates {
	return Updates{
		Refresh: "exec dnf --assumeyes --refresh makecache </dev/null\n",
		// check-update exits 100 if it lists packages, each as NAME.ARCH.
		List: `list=$(dnf --quiet check-update </dev/null) || [ $? = 100 ] || exit 1
echo "$list" | awk '/^Obsoleting/ { exit } /^[^ ]/ && sub(/\.[^.]*$/, "", $1) { print $1 }'
`,
		Install: "exec dnf --assumeyes upgrade </dev/null\n",
	}
}
