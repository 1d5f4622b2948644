package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

// deb is a package of the distribution.
type deb struct{ name, version, arch, file string }

// apt queries one distribution's sources with private state. It needs no root and ignores
// installed packages.
type apt struct {
	dir, debs string
	options   []string // what differs from the machine's configuration
	say       func(string, ...any)
	bare      []deb // what a bare host has; asked once
}

func newApt(dir, debs string, say func(string, ...any)) (*apt, error) {
	a := &apt{dir: dir, debs: debs, say: say}
	for _, d := range []string{"lists/partial", "cache/archives/partial", "answers"} {
		if err := os.MkdirAll(filepath.Join(a.dir, d), 0o755); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(debs, 0o755); err != nil {
		return nil, err
	}
	// An empty status: nothing is installed, so a closure is complete.
	return a, os.WriteFile(filepath.Join(a.dir, "status"), nil, 0o644)
}

func (a *apt) run(ctx context.Context, dir, command string, args ...string) (string, error) {
	argv := slices.Concat([]string{
		"-o", "APT::Sandbox::User=root",
		"-o", "Dir::State::lists=" + filepath.Join(a.dir, "lists"),
		"-o", "Dir::State::status=" + filepath.Join(a.dir, "status"),
		"-o", "Dir::Cache=" + filepath.Join(a.dir, "cache"),
		"-o", "Acquire::http::Timeout=20", "-o", "Acquire::Retries=1",
	}, a.options, args)
	cmd := exec.CommandContext(ctx, command, argv...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive")
	return capture(cmd)
}

// query is like run, but caches the answer beside the lists, because each apt call takes a
// second.
func (a *apt) query(ctx context.Context, command string, args ...string) (string, error) {
	lists, err := os.ReadDir(filepath.Join(a.dir, "lists"))
	if err != nil {
		return "", err
	}
	h := sha256.New()
	fmt.Fprintln(h, command, args)
	for _, list := range lists {
		info, err := list.Info()
		if err != nil {
			return "", err
		}
		if info.Mode().IsRegular() {
			fmt.Fprintln(h, list.Name(), info.Size(), info.ModTime().UnixNano())
		}
	}
	kept := filepath.Join(a.dir, "answers", hex.EncodeToString(h.Sum(nil))[:16])
	if data, err := os.ReadFile(kept); err == nil {
		return string(data), nil
	}
	out, err := a.run(ctx, "", command, args...)
	if err != nil {
		return "", err
	}
	return out, writeFile(kept, func(w io.Writer) error {
		_, err := io.WriteString(w, out)
		return err
	})
}

// packages downloads the named packages and their dependencies. onBare omits those that a bare
// host has.
func (a *apt) packages(ctx context.Context, onBare bool, names []string) ([]deb, error) {
	return a.withLists(ctx, func() ([]deb, error) { return a.fetch(ctx, onBare, names) })
}

// withLists runs a download. Missing or stale lists fail it, so it updates them and retries once.
func (a *apt) withLists(ctx context.Context, download func() ([]deb, error)) ([]deb, error) {
	debs, err := download()
	if err == nil || ctx.Err() != nil {
		return debs, err
	}
	updateErr := a.update(ctx)
	a.bare = nil
	if debs, err = download(); err != nil {
		if updateErr != nil && strings.Contains(updateErr.Error(), "NO_PUBKEY") {
			updateErr = fmt.Errorf("%w\nthe newest debian-archive-keyring, or ubuntu-keyring, brings the distribution's keys", updateErr)
		}
		return nil, errors.Join(err, updateErr)
	}
	return debs, nil
}

// update fetches the lists. Its error may concern an unused source, so it matters only if the
// next query fails.
func (a *apt) update(ctx context.Context) error {
	a.say("apt-get update")
	_, err := a.run(ctx, "", "apt-get", "-o", "APT::Update::Error-Mode=any", "update")
	return err
}

func (a *apt) fetch(ctx context.Context, onBare bool, names []string) ([]deb, error) {
	if !onBare {
		all, err := a.closure(ctx, names)
		if err != nil {
			return nil, err
		}
		return all, a.download(ctx, all)
	}
	essential, err := a.essential(ctx)
	if err != nil {
		return nil, err
	}
	base := append(essential, distribution.Identify([]byte("ID=debian")).BareHost...)
	if a.bare == nil {
		if a.bare, err = a.closure(ctx, base); err != nil {
			return nil, err
		}
	}
	all, err := a.closure(ctx, append(base, names...))
	if err != nil {
		return nil, err
	}
	missing := slices.DeleteFunc(all, func(d deb) bool { return slices.Contains(a.bare, d) })
	return missing, a.download(ctx, missing)
}

// essential names the packages that every installation has.
func (a *apt) essential(ctx context.Context) ([]string, error) {
	out, err := a.query(ctx, "apt", "list", "?essential")
	if err != nil {
		return nil, err
	}
	var names []string
	for line := range strings.Lines(out) {
		if name, _, ok := strings.Cut(line, "/"); ok {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("apt knows no essential package")
	}
	return names, nil
}

// closure returns the packages and all that they depend on, sorted.
func (a *apt) closure(ctx context.Context, names []string) ([]deb, error) {
	out, err := a.query(ctx, "apt-get", append([]string{"-s", "--no-install-recommends", "install"}, names...)...)
	if err != nil {
		return nil, err
	}
	return parseSimulation(out), nil
}

// parseSimulation reads "Inst NAME (VERSION ORIGIN... [ARCH])", which packages
// still to be configured may follow in brackets.
func parseSimulation(out string) []deb {
	var debs []deb
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 4 || f[0] != "Inst" || !strings.HasPrefix(f[2], "(") {
			continue
		}
		for _, field := range f[3:] {
			if arch, ok := strings.CutSuffix(field, "])"); ok {
				debs = append(debs, deb{name: f[1], version: f[2][1:], arch: strings.TrimPrefix(arch, "[")})
				break
			}
		}
	}
	slices.SortFunc(debs, func(x, y deb) int { return strings.Compare(x.name, y.name) })
	return debs
}

// download fetches what is not in the cache and fills in the files.
func (a *apt) download(ctx context.Context, debs []deb) error {
	var wanted []string
	for i := range debs {
		d := &debs[i]
		// apt's own name for the file: an epoch's colon is escaped.
		d.file = filepath.Join(a.debs, fmt.Sprintf("%s_%s_%s.deb", d.name, strings.ReplaceAll(d.version, ":", "%3a"), d.arch))
		if _, err := os.Stat(d.file); err != nil {
			wanted = append(wanted, d.name+"="+d.version)
		}
	}
	if len(wanted) > 0 {
		a.say("download %d packages", len(wanted))
		if _, err := a.run(ctx, a.debs, "apt-get", append([]string{"download"}, wanted...)...); err != nil {
			return err
		}
	}
	for _, d := range debs {
		if _, err := os.Stat(d.file); err != nil {
			return fmt.Errorf("package %s %s: %w", d.name, d.version, err)
		}
	}
	return nil
}
