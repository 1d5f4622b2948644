package lab

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha-install/ha-install/test/lab/distro"
)

// boxFormat must change whenever this file builds a different box from the same recipe.
const boxFormat = "2"

// box is the box of one recipe and distribution, in the cache.
type box struct {
	name         string // for Vagrant: boxPrefix, the recipe's hash, and the distribution
	dir          string
	distribution string
}

const boxPrefix = "ha-install-lab-"

func (b box) file() string    { return filepath.Join(b.dir, "lab.box") }
func (b box) rootfs() string  { return filepath.Join(b.dir, "rootfs") } // unpacked, never started
func (b box) tarball() string { return filepath.Join(b.dir, "rootfs.tar.gz") }

// box tells where the box of a distribution is, or is to be built.
func (l *Lab) box(distribution string) (box, error) {
	sum, err := l.recipeSum()
	if err != nil {
		return box{}, err
	}
	name := sum + "-" + distribution
	return box{name: boxPrefix + name, dir: filepath.Join(l.Cache, "lab", "box-"+name), distribution: distribution}, nil
}

// ensureBox builds the box unless it is cached.
func (l *Lab) ensureBox(ctx context.Context, log io.Writer, distribution string) (box, error) {
	b, err := l.box(distribution)
	if err != nil {
		return box{}, err
	}
	if _, err := os.Stat(b.file()); err == nil {
		return b, nil
	}
	fmt.Fprintf(log, "lab: building the box from packages of %s (once, about a minute)\n", distribution)
	sources, err := AptSources(ctx, distribution)
	if err != nil {
		return box{}, err
	}
	part := box{name: b.name, dir: b.dir + ".part", distribution: distribution}
	if err := os.RemoveAll(part.dir); err != nil {
		return box{}, fmt.Errorf("lab: clear a half-built box: %w", err)
	}
	if err := os.MkdirAll(part.dir, 0o755); err != nil {
		return box{}, fmt.Errorf("lab: build the box: %w", err)
	}
	if err := l.buildBox(ctx, part, sources); err != nil {
		return box{}, fmt.Errorf("lab: build the box: %w", err)
	}
	if err := os.Rename(part.dir, b.dir); err != nil {
		return box{}, fmt.Errorf("lab: put the box in place: %w", err)
	}
	return b, nil
}

func (l *Lab) buildBox(ctx context.Context, b box, sources []string) error {
	list, err := l.boxPackages()
	if err != nil {
		return err
	}
	sourcesFile := filepath.Join(b.dir, "sources.list")
	if err := os.WriteFile(sourcesFile, []byte(strings.Join(sources, "\n")+"\n"), 0o644); err != nil {
		return err
	}
	env := []string{"LC_ALL=C.UTF-8"}
	if _, err := run(ctx, env, nil, "mmdebstrap", "--variant=minbase", "--mode=root", "--format=directory", "--quiet",
		"--include="+strings.Join(list, ","), b.distribution, b.rootfs(), sourcesFile); err != nil {
		return err
	}
	if _, err := Run(ctx, "sh", l.source("box", "customize.sh"), b.rootfs()); err != nil {
		return err
	}
	// Vagrant's template strips two components: "./rootfs/".
	if _, err := Run(ctx, "tar", "--numeric-owner", "--xattrs", "--xattrs-include=*", "-C", b.dir, "-I", "gzip -1", "-cf", b.tarball(), "./rootfs"); err != nil {
		return err
	}
	metadata := `{"provider":"lxc","version":"1.0.0"}` + "\n"
	if err := os.WriteFile(filepath.Join(b.dir, "metadata.json"), []byte(metadata), 0o644); err != nil {
		return err
	}
	if _, err := Run(ctx, "cp", l.source("box", "lxc-config"), b.dir); err != nil {
		return err
	}
	_, err = Run(ctx, "tar", "-C", b.dir, "-cf", b.file(), "metadata.json", "lxc-config", "rootfs.tar.gz")
	return err
}

// recipeSum hashes every input of a box except its distribution.
func (l *Lab) recipeSum() (string, error) {
	h := sha256.New()
	fmt.Fprintf(h, "format %s\n", boxFormat)
	for _, name := range []string{"packages", "customize.sh", "lxc-config"} {
		raw, err := os.ReadFile(l.source("box", name))
		if err != nil {
			return "", fmt.Errorf("lab: read the box's recipe: %w", err)
		}
		fmt.Fprintf(h, "%s %d\n%s", name, len(raw), raw)
	}
	return hex.EncodeToString(h.Sum(nil))[:12], nil
}

func (l *Lab) boxPackages() ([]string, error) {
	raw, err := os.ReadFile(l.source("box", "packages"))
	if err != nil {
		return nil, err
	}
	var out []string
	for line := range strings.Lines(string(raw)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			out = append(out, line)
		}
	}
	return out, nil
}

// AptSources returns a distribution's sources.list lines, using this machine's mirrors.
func AptSources(ctx context.Context, distribution string) ([]string, error) {
	if _, err := Run(ctx, "apt-get", "update", "--quiet"); err != nil {
		return nil, fmt.Errorf("lab: refresh the package lists: %w", err)
	}
	lines, err := distro.Sources(ctx, distribution, func(ctx context.Context, args ...string) (string, error) {
		out, err := Run(ctx, append([]string{"apt-get"}, args...)...)
		return string(out), err
	})
	if err != nil {
		return nil, fmt.Errorf("lab: %w", err)
	}
	return lines, nil
}
