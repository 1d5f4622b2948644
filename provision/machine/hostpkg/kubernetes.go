package hostpkg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// Mode says how far UpgradeKubernetes goes.
type Mode string

// The modes. The scripts know their values.
const (
	Download Mode = "download"
	Install  Mode = "install"
)

// followFunction defines the shell function follow FILE..., which points the sources of
// pkgs.k8s.io and its mirrors at the repository of $version. Each minor has its own.
const followFunction = `follow() {
	for file; do
		grep -qsE '/core:/stable:/v1\.[0-9]+/' "$file" || continue
		sed -E "s,/core:/stable:/v1\.[0-9]+/,/core:/stable:/v${version%.*}/," "$file" >"$file.ha-install.save"
		cmp -s "$file" "$file.ha-install.save" && rm -f "$file.ha-install.save" && continue
		cp -p "$file" "$file.ha-install.bak"
		chmod --reference="$file" "$file.ha-install.save"
		mv -f "$file.ha-install.save" "$file"
		echo "$file now names v${version%.*}"
	done
}
`

// AptKubernetesScript takes a Mode, a version such as 1.36.8, and names of packages. Held
// packages stay held; a file lists them meanwhile, in case the host fails.
const AptKubernetesScript = `set -eu
mode=$1 version=$2 holds=/var/lib/ha-install/held-packages
shift 2
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
` + followFunction + `offered() { apt-cache madison "$1" | awk -v v="$version-" 'index($3, v) == 1 { print $3; exit }'; }
get() { apt-get --quiet --yes -o DPkg::Lock::Timeout=900 -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold "$@" </dev/null; }
[ -n "$(offered "$1")" ] || get update || true
if [ -z "$(offered "$1")" ]; then
	follow /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources
	get update || true
fi
for name; do
	exact=$(offered "$name")
	[ -n "$exact" ] || { echo "apt's sources have no $name $version"; exit 1; }
	set -- "$@" "$name=$exact"
	shift
done
set -- install --no-install-recommends --no-remove --allow-change-held-packages "$@"
[ "$mode" = install ] || { get --download-only "$@"; exit; }
apt-mark showhold >>"$holds"
sync "$holds"
trap 'xargs -r apt-mark hold <"$holds" && rm "$holds"' EXIT
dpkg --force-confold --configure --pending || true
get "$@"
`

// DnfKubernetesScript takes the arguments of AptKubernetesScript. It overrides excludes and
// version locks for this one call.
const DnfKubernetesScript = `set -eu
mode=$1 version=$2
shift 2
` + followFunction + `get() { dnf --assumeyes --disableexcludes=all --disableplugin=versionlock --setopt=install_weak_deps=0 '--setopt=*.skip_if_unavailable=1' "$@" </dev/null; }
for name; do
	set -- "$@" "$name-$version"
	shift
done
get --quiet list "$1" >/dev/null 2>&1 || follow /etc/yum.repos.d/*.repo
if [ "$mode" = install ]; then get install "$@"; else get --refresh --downloadonly install "$@"; fi
`

// UpgradeKubernetes gets one release, such as v1.36.8, of the named packages from the host's repositories.
func UpgradeKubernetes(ctx context.Context, h host.Host, family *distribution.Family, mode Mode, release string, names []string) error {
	script := AptKubernetesScript
	if family.Format == distribution.RPM {
		script = DnfKubernetesScript
	}
	argv := append([]string{"sh", "-c", script, "sh", string(mode), strings.TrimPrefix(release, "v")}, names...)
	err := kubehost.RunStep(ctx, h, "packages-"+string(mode), phase.Sayer(ctx), argv...)
	if errors.As(err, new(*kubehost.StepError)) {
		return fmt.Errorf("%w\nrun: give %s a repository with Kubernetes %s, or set spec.adopted.packages: false", err, h.Name(), release)
	}
	return err
}
