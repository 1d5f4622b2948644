package main

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/test/lab/distro"
)

// names is a flag that may be given several times.
type names []string

func (n *names) String() string { return strings.Join(*n, " ") }

func (n *names) Set(name string) error {
	if name == "" || slices.Contains(*n, name) {
		return fmt.Errorf("want each value once")
	}
	*n = append(*n, name)
	return nil
}

// ownApt uses the machine's package sources. Its cache is named after the release, so an OS
// upgrade invalidates it.
func (w *workshop) ownApt() (*apt, error) {
	codename, err := distro.Own()
	if err != nil {
		return nil, err
	}
	a, err := newApt(filepath.Join(w.cache, "apt-"+codename), filepath.Join(w.cache, "debs"), w.say)
	if err == nil && w.native != nil {
		a.options = []string{"-o", "APT::Architecture=" + w.arch, "-o", "APT::Architectures=" + w.arch}
	}
	return a, err
}

// aptOf uses a distribution's package sources, given as a codename or a file of apt sources. A
// codename uses this machine's mirrors.
func (w *workshop) aptOf(ctx context.Context, own *apt, distribution string) (*apt, error) {
	codename, err := distro.Own()
	if err != nil || distribution == codename {
		return own, err
	}
	dir := filepath.Join(w.cache, "apt-"+distro.Label(distribution))
	a, err := newApt(dir, filepath.Join(dir, "debs"), w.say)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "sources.list")
	if distro.Label(distribution) != distribution { // a file
		if file, err = filepath.Abs(distribution); err == nil {
			_, err = os.Stat(file)
		}
	} else {
		err = own.sourcesOf(ctx, distribution, file)
	}
	// Ignore this machine's preferences and foreign architectures.
	a.options = []string{
		"-o", "Dir::Etc::sourcelist=" + file, "-o", "Dir::Etc::sourceparts=/dev/null",
		"-o", "Dir::Etc::preferences=/dev/null", "-o", "Dir::Etc::preferencesparts=/dev/null", "-o", "APT::Default-Release=",
		"-o", "APT::Architecture=" + w.arch, "-o", "APT::Architectures=" + w.arch,
	}
	return a, err
}

// sourcesOf writes the sources of another release to a file.
func (a *apt) sourcesOf(ctx context.Context, release, file string) error {
	if _, err := a.essential(ctx); err != nil { // the lists name each source's origin
		updateErr := a.update(ctx)
		if _, err := a.essential(ctx); err != nil {
			return errors.Join(err, updateErr)
		}
	}
	lines, err := distro.Sources(ctx, release, func(ctx context.Context, args ...string) (string, error) {
		return a.run(ctx, "", "apt-get", args...)
	})
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// release returns the distribution's own name, from its base-files package.
func (a *apt) release(ctx context.Context) (string, error) {
	debs, err := a.withLists(ctx, func() ([]deb, error) {
		all, err := a.closure(ctx, []string{"base-files"})
		if err != nil {
			return nil, err
		}
		debs := slices.DeleteFunc(all, func(d deb) bool { return d.name != "base-files" })
		return debs, a.download(ctx, debs)
	})
	if err != nil {
		return "", err
	}
	if len(debs) != 1 {
		return "", fmt.Errorf("apt knows %d packages base-files", len(debs))
	}
	files, err := output(ctx, "", "dpkg-deb", "--fsys-tarfile", debs[0].file)
	if err != nil {
		return "", err
	}
	t := tar.NewReader(strings.NewReader(files))
	for {
		head, err := t.Next()
		if errors.Is(err, io.EOF) {
			return "", fmt.Errorf("%s has no os-release", debs[0].file)
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", debs[0].file, err)
		}
		if strings.TrimPrefix(head.Name, "./") == "usr/lib/os-release" {
			text, err := io.ReadAll(t)
			return distribution.Identify(text).Name, err
		}
	}
}
