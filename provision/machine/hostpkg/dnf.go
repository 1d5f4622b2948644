package hostpkg

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/rpms"
)

//go:embed *.sh
var scripts embed.FS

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

var dnfRepositoriesScript = shell.Script(scripts, "hostpkg/dnf_repositories.sh", nil)

func (dnf) HasRepositories(ctx context.Context, h host.Reader) (bool, error) {
	out, err := h.Query(ctx, "sh", "-c", dnfRepositoriesScript, "dnf-repositories")
	return strings.TrimSpace(string(out)) == "yes", err
}

var dnfScript = shell.Script(scripts, "hostpkg/dnf.sh", nil)
var dnfInstallScript = shell.Script(scripts, "hostpkg/dnf_install.sh", nil)

func (dnf) InstallFromRepositories(ctx context.Context, h host.Host, names []string) error {
	err := run(ctx, h, append([]string{"sh", "-c", dnfInstallScript, "dnf"}, names...)...)
	if _, refused := errors.AsType[*host.RunError](err); refused {
		return fmt.Errorf("%w\nwhy: %s has package repositories, so dnf installs from them; fix dnf there, or set spec.software.bundle\nrun: sudo dnf install %s",
			err, h.Name(), strings.Join(names, " "))
	}
	return err
}

var solveScript = shell.Script(scripts, "hostpkg/dnf_solve.sh", nil)

func (dnf) InstallFiles(ctx context.Context, h host.Host, wanted, spare []host.File) error {
	if len(wanted) == 0 {
		return nil
	}
	files := slices.Concat(wanted, spare)
	if _, err := host.UploadAll(ctx, h, files); err != nil {
		return err
	}
	solve := []string{"sh", "-c", solveScript, "dnf-solve", strconv.Itoa(len(wanted))}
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
	return run(ctx, h, append([]string{"sh", "-c", dnfScript, "dnf", "--disablerepo=*", "--nogpgcheck"}, strings.Fields(string(chosen))...)...)
}
