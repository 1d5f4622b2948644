package hostpkg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// apt is the Manager of Debian's family.
type apt struct{}

func (apt) Missing(ctx context.Context, h host.Reader, names []string) ([]string, error) {
	installed, _, err := readStates(ctx, h)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return installed[name] }), nil
}

// readStates returns the installed packages, and whether dpkg has left any unfinished.
func readStates(ctx context.Context, h host.Reader) (installed map[string]bool, unfinished bool, err error) {
	out, err := h.Query(ctx, "dpkg-query", "-W", "-f", `${Package} ${db:Status-Status}\n`)
	installed = map[string]bool{}
	for line := range strings.Lines(string(out)) {
		switch name, status, _ := strings.Cut(strings.TrimSpace(line), " "); status {
		case "installed":
			installed[name] = true
		case "not-installed", "config-files":
		default:
			unfinished = true
		}
	}
	return installed, unfinished, err
}

var configureScript = shell.Script(scripts, "hostpkg/dpkg_configure.sh", nil)

// configurePending finishes what it can. Exit code 1 means that some package must first be
// unpacked again or get its dependencies, which the caller does next.
func configurePending(ctx context.Context, h host.Writer) error {
	err := run(ctx, h, "sh", "-c", configureScript, "dpkg")
	if failed, ok := errors.AsType[*host.RunError](err); ok && failed.Code == 1 {
		return nil
	}
	return err
}

func run(ctx context.Context, h host.Writer, argv ...string) error {
	_, err := h.Run(ctx, host.Command{Argv: argv, Env: map[string]string{
		"DEBIAN_FRONTEND":     "noninteractive",
		"LC_ALL":              "C", // isLocked reads the messages
		"NEEDRESTART_SUSPEND": "1", // or Ubuntu restarts services, on all hosts at once
	}})
	return err
}

// lockTimeout bounds the wait for another dpkg. A new machine often updates its packages first.
const lockTimeout = 15 * time.Minute

// whenUnlocked repeats install while another dpkg or apt holds a lock.
func whenUnlocked(ctx context.Context, install func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	err := phase.Wait(ctx, phase.Check{Name: "dpkg", Run: func(ctx context.Context) error {
		err := install(ctx)
		if isLocked(err) || ctx.Err() != nil {
			return err
		}
		return phase.Final(err)
	}})
	if err != nil {
		return fmt.Errorf("installing packages: %w", err)
	}
	return nil
}

func isLocked(err error) bool {
	failed, ok := errors.AsType[*host.RunError](err)
	return ok && (failed.Code == 2 && strings.Contains(failed.Stderr, " locked by ") ||
		failed.Code == aptFailed && strings.Contains(failed.Stderr, "Could not get lock"))
}

var olderPackagesScript = shell.Script(scripts, "hostpkg/dpkg_older.sh", nil)

func (apt) Older(ctx context.Context, h host.Reader, versions map[string]string) ([]string, error) {
	argv := []string{"sh", "-c", olderPackagesScript, "sh"}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		argv = append(argv, name, versions[name])
	}
	out, err := h.Query(ctx, argv...)
	return strings.Fields(string(out)), err
}

// Required returns all: a bundle has no .deb that a bare host does not need.
func (apt) Required(offered, _ []string) []string { return offered }
