package hostpkg

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/rpms"
)

// dnf is the Manager of RHEL's family. It waits for its own locks.
type dnf struct{}

// RPMsScript prints the name and version of every installed package.
const RPMsScript = `exec rpm --query --all --queryformat '%{NAME} %{EPOCHNUM}:%{VERSION}-%{RELEASE}\n'`

func installedRPMs(ctx context.Context, h host.Reader) (map[string]string, error) {
	out, err := h.Query(ctx, "sh", "-c", RPMsScript, "rpm")
	versions := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, version, _ := strings.Cut(strings.TrimSpace(line), " ")
		versions[name] = version
	}
	return versions, err
}

func (dnf) Missing(ctx context.Context, h host.Reader, names []string) ([]string, error) {
	installed, err := installedRPMs(ctx, h)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return installed[name] != "" }), err
}

func (dnf) Older(ctx context.Context, h host.Reader, versions map[string]string) ([]string, error) {
	installed, err := installedRPMs(ctx, h)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(versions)), func(name string) bool {
		return installed[name] == "" || !rpms.Older(installed[name], versions[name])
	}), err
}

func (dnf) Required(offered, needed []string) []string {
	return slices.DeleteFunc(slices.Clone(offered), func(name string) bool { return !slices.Contains(needed, name) })
}

// DnfRepositoriesScript prints "yes" as soon as dnf has fetched the first file of any repository.
// It uses the host's proxies and subscription, but temporary state.
const DnfRepositoriesScript = `dir=$(mktemp -d) || exit
timeout -k 1 10 dnf --quiet --setopt=cachedir="$dir" --setopt=logdir="$dir" --setopt=persistdir="$dir" \
	--setopt='*.skip_if_unavailable=1' --setopt='*.timeout=3' --setopt='*.retries=1' makecache </dev/null >/dev/null 2>&1 &
reached() { grep -qs '</repomd>' "$dir"/*/repodata/repomd.xml "$dir"/*/*/repodata/repomd.xml; }
while kill -0 $! 2>/dev/null && ! reached; do sleep 0.1; done
if kill -0 $! 2>/dev/null || reached; then echo yes; fi
kill $! 2>/dev/null
wait
rm -rf "$dir"
`

func (dnf) HasRepositories(ctx context.Context, h host.Reader) (bool, error) {
	out, err := h.Query(ctx, "sh", "-c", DnfRepositoriesScript, "dnf-repositories")
	return strings.TrimSpace(string(out)) == "yes", err
}

// DnfScript installs its arguments. It collects the output, so that a lost connection does not
// end dnf in the middle of a transaction.
const DnfScript = `said=$(dnf --assumeyes --setopt=install_weak_deps=0 install "$@" </dev/null 2>&1) && exit
printf '%s\n' "$said" >&2
exit 1
`

//go:embed dnf_install.sh
var dnfInstallScript string

func (dnf) InstallFromRepositories(ctx context.Context, h host.Host, names []string) error {
	err := run(ctx, h, append([]string{"sh", "-c", dnfInstallScript, "dnf"}, names...)...)
	if _, refused := errors.AsType[*host.RunError](err); refused {
		return fmt.Errorf("%w\nwhy: %s has package repositories, so dnf installs from them; fix dnf there, or set spec.software.bundle\nrun: sudo dnf install %s",
			err, h.Name(), strings.Join(names, " "))
	}
	return err
}

// SolveScript takes a number N and RPM files, and prints the files that install the first N.
// The command dnf would install every file that it is given; only its library can choose.
const SolveScript = `exec /usr/bin/python3 - "$@" <<'END'
import sys, dnf

base = dnf.Base()
base.conf.read()
base.conf.install_weak_deps = False
base.fill_sack(load_available_repos=False)
offered = base.add_remote_rpms(sys.argv[2:])
installed = {package.name: package for package in base.sack.query().installed()}


def resolve():
    try:
        base.resolve()
    except dnf.exceptions.Error as problem:
        sys.exit(str(problem))
    return {package.name: package for package in base.transaction.install_set}


for package in offered[:int(sys.argv[1])]:
    base.package_install(package)
chosen = resolve()

# An sshd that was built for OpenSSL 3.0 refuses every login with a later minor release.
if "openssl-libs" in chosen and "openssl-libs" in installed and "openssh-server" in installed:
    newer = [package for package in offered if package.name == "openssh-server" and package.evr_gt(installed["openssh-server"])]
    if newer:
        base.package_install(newer[0])
        chosen = resolve()
    elif installed["openssl-libs"].version.startswith("3.0.") and not chosen["openssl-libs"].version.startswith("3.0."):
        sys.exit("%s would stop the host's sshd, and the bundle has no newer openssh-server" % chosen["openssl-libs"])

for change in base.transaction:
    if change.action == dnf.transaction.PKG_DOWNGRADE:
        sys.exit("the host has a newer %s than %s" % (change.pkg.name, change.pkg))
for package in chosen.values():
    print(package.localPkg())
END
`

func (dnf) InstallFiles(ctx context.Context, h host.Host, wanted, spare []host.File) error {
	if len(wanted) == 0 {
		return nil
	}
	files := slices.Concat(wanted, spare)
	if _, err := host.UploadAll(ctx, h, files); err != nil {
		return err
	}
	solve := []string{"sh", "-c", SolveScript, "dnf-solve", strconv.Itoa(len(wanted))}
	for _, f := range files {
		solve = append(solve, f.Path)
	}
	chosen, err := h.Query(ctx, solve...)
	if refusal, refused := errors.AsType[*host.RunError](err); refused {
		return fmt.Errorf("%s\nwhy: the bundle does not fit this host's packages, so none of its packages were installed. "+
			"Use a bundle that matches the host's updates, or install the packages on the host from a repository or installation medium",
			strings.TrimSpace(refusal.Stderr))
	}
	if err != nil || len(chosen) == 0 {
		return err
	}
	// The bundle's sums were verified up to the repository's signature. The host may not have imported that key yet.
	return run(ctx, h, append([]string{"sh", "-c", DnfScript, "dnf", "--disablerepo=*", "--nogpgcheck"}, strings.Fields(string(chosen))...)...)
}
