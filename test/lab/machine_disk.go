package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// ensureDisk builds the disk, kernel and initrd of the machines unless they are cached, and returns
// their directory. All machines share them, and none writes to them.
func (l *Lab) ensureDisk(ctx context.Context, log io.Writer) (string, error) {
	script := l.source("machine", "build.sh")
	recipe, err := os.ReadFile(script)
	if err != nil {
		return "", err
	}
	packages, err := l.boxPackages()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Append(recipe, packages))
	dir := filepath.Join(l.Cache, "lab", fmt.Sprintf("machine-%x-%s", sum[:6], l.Distribution))
	unlock, err := l.lock(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	if exists(dir) {
		return dir, nil
	}
	fmt.Fprintf(log, "lab: building the machines' disk from packages of %s (once, about three minutes)\n", l.Distribution)
	sources, err := aptSources(ctx, l.Distribution)
	if err != nil {
		return "", err
	}
	part := dir + ".part"
	list := filepath.Join(part, "sources.list")
	if err := errors.Join(os.RemoveAll(part), os.MkdirAll(part, 0o755), os.WriteFile(list, []byte(strings.Join(sources, "\n")+"\n"), 0o644)); err != nil {
		return "", err
	}
	env := []string{"LC_ALL=C.UTF-8", "OUT=" + part, "DISTRIBUTION=" + l.Distribution, "SOURCES=" + list, "PACKAGES=" + strings.Join(packages, ",")}
	if _, err := run(ctx, env, nil, "unshare", "--mount", "sh", script); err != nil { // a killed build leaves no mounts
		return "", err
	}
	return dir, os.Rename(part, dir)
}

// connection is the NetworkManager profile of a machine's only card. Its name server refuses at once, as the containers' does.
const connection = `[connection]
id=lab
type=ethernet
[ipv4]
method=manual
address1=%s/24,%[2]s
dns=%[2]s
[ipv6]
method=disabled
`

// writeIdentity writes the archive that a machine unpacks at its first boot.
func (l *Lab) writeIdentity(ctx context.Context, m Machine, archive string) error {
	profiles := filepath.Join(l.hostFiles(m.Host), "etc/NetworkManager/system-connections")
	if err := os.MkdirAll(profiles, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(profiles, "lab.nmconnection"), fmt.Appendf(nil, connection, m.Address, l.Gateway), 0o600); err != nil {
		return err
	}
	// systemd has made the machine's ID by then.
	_, err := Run(ctx, "tar", "--create", "--file", archive, "--exclude=machine-id", "--directory", l.hostFiles(m.Host), "etc", "home")
	return err
}
