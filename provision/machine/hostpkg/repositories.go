package hostpkg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

var repositoriesScript = shell.Script(scripts, "hostpkg/apt_repositories.sh", nil)

// HasRepositories reports whether the host reaches at least one of apt's sources. It changes
// nothing, and gives up after 6 seconds.
func (apt) HasRepositories(ctx context.Context, h host.Reader) (bool, error) {
	out, err := h.Query(ctx, "sh", "-c", repositoriesScript, "apt-sources")
	return strings.TrimSpace(string(out)) == "yes", err
}

var aptScript = shell.Script(scripts, "hostpkg/apt.sh", nil)

// aptFailed is apt-get's exit code for every error.
const aptFailed = 100

// InstallFromRepositories installs packages with apt, which may not remove any. It waits for
// locks and finishes an interrupted dpkg.
func (apt) InstallFromRepositories(ctx context.Context, h host.Host, names []string) error {
	err := whenUnlocked(ctx, func(ctx context.Context) error {
		if err := configurePending(ctx, h); err != nil {
			return err
		}
		// One dead source fails the update, but the others may have all that we need.
		stale := run(ctx, h, "sh", "-c", aptScript, "apt-get", "update")
		if stale != nil && !aptRefused(stale) {
			return stale
		}
		if err := aptInstall(ctx, h, names); err != nil {
			return errors.Join(err, stale)
		}
		return nil
	})
	if aptRefused(err) {
		return fmt.Errorf("%w\nwhy: %s has package repositories, so apt installs from them; fix apt there, or set spec.software.bundle\nrun: sudo apt-get update && sudo apt-get install %s",
			err, h.Name(), strings.Join(names, " "))
	}
	return err
}

func aptInstall(ctx context.Context, h host.Host, names []string) error {
	install := []string{"sh", "-c", aptScript, "apt-get", "install", "--no-install-recommends", "--no-remove"}
	_, unfinished, err := readStates(ctx, h)
	if err == nil && unfinished {
		// Given names as well, --fix-broken would not add their dependencies.
		err = run(ctx, h, append(install, "--fix-broken")...)
	}
	if err != nil {
		return err
	}
	return run(ctx, h, append(install, names...)...)
}

func aptRefused(err error) bool {
	failed, ok := errors.AsType[*host.RunError](err)
	return ok && failed.Code == aptFailed && !isLocked(err)
}
