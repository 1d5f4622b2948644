// Package distro finds a distribution's package sources and names its bundles. A distribution
// is identified by its codename, such as "trixie".
package distro

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Own is the release that this machine runs.
func Own() (string, error) {
	raw, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(raw)) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "VERSION_CODENAME="); ok {
			return strings.Trim(v, `"`), nil
		}
	}
	return "", fmt.Errorf("/etc/os-release has no VERSION_CODENAME: packages are taken from Debian or Ubuntu")
}

// targets are the arguments with which apt-get prints what sources reads.
var targets = []string{"indextargets", "--format", "$(ORIGIN)\t$(REPO_URI)\t$(RELEASE)\t$(COMPONENT)", "Created-By: Packages"}

// ubuntu lists the codenames that a Debian machine recognizes as Ubuntu.
var ubuntu = []string{"jammy", "noble"}

//go:embed ubuntu.sh
var ubuntuSources string

// Sources returns sources.list lines for a release, using this machine's mirrors. For Ubuntu on
// a Debian machine it uses Ubuntu's archive and installs its keyring. aptGet runs apt-get,
// whose lists must already be fetched.
func Sources(ctx context.Context, release string, aptGet func(ctx context.Context, args ...string) (string, error)) ([]string, error) {
	own, err := Own()
	if err != nil {
		return nil, err
	}
	if slices.Contains(ubuntu, release) && !slices.Contains(ubuntu, own) {
		out, err := exec.CommandContext(ctx, "sh", "-c", ubuntuSources, "ubuntu.sh", release).Output()
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		if err != nil {
			return nil, fmt.Errorf("the package sources of Ubuntu's %s: %w", release, err)
		}
		return strings.Split(strings.TrimSpace(string(out)), "\n"), nil
	}
	out, err := aptGet(ctx, targets...)
	if err != nil {
		return nil, fmt.Errorf("the package sources of this machine: %w", err)
	}
	return sources(out, own, release)
}

// keyrings are where the packages debian-archive-keyring and ubuntu-keyring put
// the keys that sign each distribution.
var keyrings = map[string]string{
	"Debian": "/usr/share/keyrings/debian-archive-keyring.gpg",
	"Ubuntu": "/usr/share/keyrings/ubuntu-archive-keyring.gpg",
}

// sources rewrites apt-get's targets from the machine's release to another. It drops
// third-party sources.
func sources(targets, own, release string) ([]string, error) {
	var lines []string
	seen := map[string]bool{}
	for line := range strings.Lines(targets) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if len(f) != 4 || keyrings[f[0]] == "" {
			continue
		}
		pocket, ok := strings.CutPrefix(f[2], own) // "", "-updates", "-security"
		if !ok {
			continue
		}
		signed := ""
		if _, err := os.Stat(keyrings[f[0]]); err == nil {
			signed = "[signed-by=" + keyrings[f[0]] + "] "
		}
		if source := fmt.Sprintf("deb %s%s %s%s %s", signed, f[1], release, pocket, f[3]); !seen[source] {
			seen[source] = true
			lines = append(lines, source)
		}
	}
	if len(lines) == 0 {
		return nil, fmt.Errorf("no package source of %s is configured on this machine", own)
	}
	return lines, nil
}

// BundleName returns a bundle's file name. The name lists the distributions if they differ from
// this machine's.
func BundleName(version, arch string, distributions ...string) string {
	var parts []string
	for _, d := range distributions {
		parts = append(parts, Label(d))
	}
	slices.Sort(parts)
	parts = slices.Compact(parts)
	if own, err := Own(); err != nil || slices.Equal(parts, []string{own}) {
		parts = nil
	}
	return strings.Join(append([]string{"ha-install-bundle", version, arch}, parts...), "-") + ".tar"
}

// Label is the short name of a distribution that is given by its release or by a
// file of apt sources: "noble" for "/home/me/noble.sources".
func Label(distribution string) string {
	name := filepath.Base(distribution)
	return strings.TrimSuffix(strings.TrimSuffix(name, ".sources"), ".list")
}
