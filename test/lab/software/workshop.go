package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/test/fake/mirror"
)

// workshop is where things are built.
type workshop struct {
	root  string // of the checkout
	cache string
	arch  string
	lock  *os.File
	began time.Time
	log   io.Writer // progress

	compiler sync.Mutex
	mirror   *mirror.Mirror
	iptables string // the tar of iptablesRoot

	// Only a workshop that cross-compiles has these.
	native  *workshop
	sysroot string // holds the other architecture's BusyBox and C libraries
	// installOnly leaves out what only upgrades and bundles need.
	installOnly bool
}

// openWorkshop finds the checkout and takes the cache's lock, so that two runs
// do not build the same thing twice.
func openWorkshop(ctx context.Context) (*workshop, error) {
	root, err := output(ctx, "", "go", "list", "-m", "-f", "{{.Dir}}")
	if err != nil {
		return nil, err
	}
	cache := os.Getenv("HA_INSTALL_CACHE")
	if cache == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, err
		}
		cache = filepath.Join(home, ".cache", "ha-install")
	}
	if cache, err = filepath.Abs(cache); err != nil {
		return nil, err
	}
	for _, dir := range []string{"bin", "images", "bundles", "mirror/published"} {
		if err := os.MkdirAll(filepath.Join(cache, dir), 0o755); err != nil {
			return nil, err
		}
	}
	w := &workshop{root: strings.TrimSpace(root), cache: cache, arch: runtime.GOARCH, began: time.Now(), log: os.Stderr}
	if w.lock, err = os.OpenFile(filepath.Join(cache, "lock"), os.O_RDWR|os.O_CREATE, 0o644); err != nil {
		return nil, err
	}
	fd := int(w.lock.Fd())
	if syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		w.say("waiting for another run that holds %s", w.lock.Name())
		if err := syscall.Flock(fd, syscall.LOCK_EX); err != nil {
			return nil, fmt.Errorf("lock %s: %w", w.lock.Name(), err)
		}
	}
	w.mirror, err = mirror.Open(filepath.Join(cache, "mirror"))
	return w, err
}

func (w *workshop) close() { w.lock.Close() }

// say reports progress.
func (w *workshop) say(format string, args ...any) {
	fmt.Fprintf(w.log, "[%4.0fs] %s\n", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
}

// output runs a command in dir and returns its standard output; its standard
// error becomes part of the error.
func output(ctx context.Context, dir string, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = dir
	return capture(cmd)
}

// capture runs cmd; a failure's error holds the command and the end of what it said.
func capture(cmd *exec.Cmd) (string, error) {
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		said := strings.TrimSpace(errs.String())
		if len(said) > 4000 {
			said = "..." + said[len(said)-4000:]
		}
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, said)
	}
	return out.String(), nil
}

// writeFile writes a file atomically.
func writeFile(path string, write func(io.Writer) error) (err error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.part")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			f.Close()
			os.Remove(f.Name())
		}
	}()
	if err := write(f); err != nil {
		return err
	}
	if err := f.Chmod(0o644); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
