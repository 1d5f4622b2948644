package lab

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// ensureDisk builds the disk, kernel and initrd of a machine unless they are cached, and returns
// their directory. Machines of one architecture share them, and none writes to them.
func (l *Lab) ensureDisk(ctx context.Context, log io.Writer, m Machine) (string, error) {
	scripts, build := []string{l.source("machine", "build.sh")}, inMountNamespace
	if m.ARM64 {
		scripts, build = []string{l.source("machine", "arm64.sh"), l.source("box", "customize.sh")}, inUserNamespace
	}
	if m.nested {
		scripts = []string{l.source("machine", "newcomer.sh"), l.source("..", "deps.sh")}
	}
	distribution := cmp.Or(m.Distribution, l.Distribution)
	var recipe []byte
	for _, script := range scripts {
		text, err := os.ReadFile(script)
		if err != nil {
			return "", err
		}
		recipe = append(recipe, text...)
	}
	packages, err := l.boxPackages()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Append(recipe, packages))
	dir := filepath.Join(l.Cache, "lab", fmt.Sprintf("machine-%x-%s", sum[:6], distribution))
	unlock, err := l.lock(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	if exists(dir) {
		return dir, nil
	}
	fmt.Fprintf(log, "lab: building the disk of %s from packages of %s (once, some minutes)\n", m.Name, distribution)
	sources, err := AptSources(ctx, distribution)
	if err != nil {
		return "", err
	}
	part := dir + ".part"
	list := filepath.Join(part, "sources.list")
	if err := errors.Join(os.RemoveAll(part), os.MkdirAll(part, 0o755), os.WriteFile(list, []byte(strings.Join(sources, "\n")+"\n"), 0o644)); err != nil {
		return "", err
	}
	env := []string{"LC_ALL=C.UTF-8", "OUT=" + part, "DISTRIBUTION=" + distribution, "SOURCES=" + list, "PACKAGES=" + strings.Join(packages, ",")}
	if err := build(ctx, env, scripts); err != nil {
		return "", err
	}
	return dir, os.Rename(part, dir)
}

// inMountNamespace runs a script so that it leaves no mounts, even if it is killed.
func inMountNamespace(ctx context.Context, env, script []string) error {
	_, err := run(ctx, env, nil, append([]string{"unshare", "--mount", "sh"}, script...)...)
	return err
}

// inUserNamespace also keeps a script's handlers for foreign programs from the rest of this
// machine. Users and groups keep their numbers.
func inUserNamespace(ctx context.Context, env, script []string) error {
	same := []syscall.SysProcIDMap{{Size: 1 << 16}}
	cmd := exec.CommandContext(ctx, "unshare", append([]string{"--mount", "--pid", "--kill-child", "sh"}, script...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: same, GidMappings: same, GidMappingsEnableSetgroups: true}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script[0], err, lastLines(string(out), 20))
	}
	return nil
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

// network says the same to systemd-networkd, which the arm64 machine has instead.
const network = `[Match]
Driver=virtio_net
[Network]
Address=%s/24
Gateway=%s
LinkLocalAddressing=no
`

// writeIdentity writes the archive that a machine unpacks at its first boot.
func (l *Lab) writeIdentity(ctx context.Context, m Machine, archive string) error {
	file, profile, mode := "etc/NetworkManager/system-connections/lab.nmconnection", connection, os.FileMode(0o600)
	if m.ARM64 {
		file, profile, mode = "etc/systemd/network/lab.network", network, 0o644
	}
	file = filepath.Join(l.hostFiles(m.Host), file)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file, fmt.Appendf(nil, profile, m.Address, l.Gateway), mode); err != nil {
		return err
	}
	// systemd has made the machine's ID by then.
	_, err := Run(ctx, "tar", "--create", "--file", archive, "--exclude=machine-id", "--directory", l.hostFiles(m.Host), "etc", "home")
	return err
}
