package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// newcomer has what the README asks of a machine for the demo.
var newcomer = Machine{Host: Host{Name: "newcomer", Memory: 8192, Distribution: "trixie"}, nested: true}

// newcomerPassed is the last line of machine/try.sh. The emulator's exit code says nothing of its machine.
const newcomerPassed = "newcomer: passed"

// Newcomer runs machine/try.sh on an emulated Debian 13, which has cgroup v2 and AppArmor whatever this
// machine has. The running program must be the lab's command. The bundle must have packages for Debian 13.
func (l *Lab) Newcomer(ctx context.Context, log io.Writer, bundle string) error {
	disk, err := l.ensureDisk(ctx, log, newcomer)
	if err != nil {
		return fmt.Errorf("lab: build the newcomer's disk: %w", err)
	}
	dir, err := os.MkdirTemp(l.Cache, "newcomer")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	archive := filepath.Join(dir, "home.tar")
	if err := l.packForNewcomer(ctx, log, bundle, archive); err != nil {
		return fmt.Errorf("lab: pack the newcomer's files: %w", err)
	}
	var console bytes.Buffer
	argv := append(newcomer.board(disk, archive), "-serial", "stdio", "-no-reboot")
	emulator := exec.CommandContext(ctx, argv[0], argv[1:]...)
	emulator.Env = append(os.Environ(), "TMPDIR="+dir) // for what the machine writes
	emulator.Stdout, emulator.Stderr = io.MultiWriter(log, &console), log
	if err := emulator.Run(); err != nil {
		return fmt.Errorf("lab: the newcomer's emulator: %w", err)
	}
	if !bytes.Contains(console.Bytes(), []byte(newcomerPassed)) {
		return errors.New("lab: the newcomer's machine did not come to the end of try.sh")
	}
	return nil
}

// packForNewcomer archives what make demo would compile or download, which would take the emulator hours.
func (l *Lab) packForNewcomer(ctx context.Context, log io.Writer, bundle, archive string) error {
	b, err := l.ensureBox(ctx, log, newcomer.Distribution)
	if err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	home := filepath.Join(filepath.Dir(archive), "home")
	for name, source := range map[string]string{
		"test/lab": l.source(), "bin/lab": program, "bin/ha-install": filepath.Join(l.Root, "bin", "ha-install"), "bundle.tar": bundle,
		filepath.Join(".cache/ha-install/lab", filepath.Base(b.dir), "lab.box"): b.file(),
	} {
		link := filepath.Join(home, name)
		if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
			return err
		}
		if err := os.Symlink(source, link); err != nil {
			return err
		}
	}
	_, err = Run(ctx, "tar", "--create", "--dereference", "--file", archive, "--directory", home, ".")
	return err
}
