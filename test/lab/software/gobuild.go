package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// built is a component's commands in the cache.
type built struct {
	component
	dir string
	key string // hash of all inputs
}

// file is the path of one command.
func (b built) file(name string) string { return filepath.Join(b.dir, name) }

// build compiles the component unless it is cached.
func (w *workshop) build(ctx context.Context, c component) (built, error) {
	key, err := w.key(c)
	if err != nil {
		return built{}, fmt.Errorf("%s: %w", c.name, err)
	}
	b := built{component: c, key: key, dir: w.builtIn(c, key)}
	if _, err := os.Stat(b.dir); err == nil {
		return b, nil
	}
	tmp, err := os.MkdirTemp(filepath.Dir(b.dir), "build-*.part")
	if err != nil {
		return built{}, err
	}
	defer os.RemoveAll(tmp)
	compile := w.compile
	if w.native != nil {
		compile, c.says = w.compileForWorker, "" // the result cannot run here
	}
	if err := compile(ctx, c, tmp); err != nil {
		return built{}, fmt.Errorf("%s: %w", c.name, err)
	}
	for from, to := range c.rename {
		if err := os.Rename(filepath.Join(tmp, from), filepath.Join(tmp, to)); err != nil {
			return built{}, err
		}
	}
	if err := checkVersion(ctx, c, tmp); err != nil {
		return built{}, err
	}
	if err := os.Chmod(tmp, 0o755); err != nil {
		return built{}, err
	}
	return b, os.Rename(tmp, b.dir)
}

// builtIn is where a component lies in the cache when it is built.
func (w *workshop) builtIn(c component, key string) string {
	return filepath.Join(w.cache, "bin", fmt.Sprintf("%s-%s-%s", c.name, c.version, key[:12]))
}

// checkVersion checks the version that the built program reports.
func checkVersion(ctx context.Context, c component, dir string) error {
	program, flag, asked := strings.Cut(c.says, " ")
	if !asked {
		return nil
	}
	out, err := exec.CommandContext(ctx, filepath.Join(dir, program), flag).CombinedOutput()
	if err != nil || !strings.Contains(string(out), strings.TrimPrefix(c.version, "v")) {
		return fmt.Errorf("%s says %q (%v), want %s", c.says, out, err, c.version)
	}
	return nil
}

// compile puts the component's commands into out. Components download side by side, but
// compile one at a time: two builds would compile their shared packages twice.
func (w *workshop) compile(ctx context.Context, c component, out string) error {
	tmp, err := os.MkdirTemp("", "software-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	dir, flags := w.source(c), []string{"-buildvcs=false", "-trimpath", "-tags=" + cmp.Or(c.cgoTags, c.tags)}
	switch {
	case len(c.modules) > 0:
		dir, flags = tmp, append(flags, "-mod=mod")
		err = w.generateModule(ctx, c, tmp)
	case c.without != "":
		var modfile string
		modfile, err = w.leaveOut(ctx, c, tmp)
		flags = append(flags, "-modfile", modfile)
	}
	if err != nil {
		return err
	}
	if _, err := capture(w.goCommand(ctx, c, dir, slices.Concat([]string{"list", "-deps"}, flags, c.packages)...)); err != nil {
		return err
	}
	w.compiler.Lock()
	defer w.compiler.Unlock()
	w.say("build %s %s: %s", c.name, c.version, strings.Join(c.names(), " "))
	_, err = capture(w.goCommand(ctx, c, dir, slices.Concat([]string{"build", "-ldflags", c.ldflags(), "-o", out + "/"}, flags, c.packages)...))
	if err == nil && c.suite != "" {
		_, err = capture(w.goCommand(ctx, c, dir, slices.Concat([]string{"test", "-c", "-vet=off", "-ldflags", c.ldflags(), "-o", out + "/"}, flags, []string{c.suite})...))
	}
	return err
}

// leaveOut copies the component's module into tmp with the excluded package emptied, and
// returns a go.mod that uses the copy.
func (w *workshop) leaveOut(ctx context.Context, c component, tmp string) (string, error) {
	said, err := capture(w.goCommand(ctx, c, w.source(c), "list", "-find", "-f", "{{.Module.Path}}\n{{.Module.Dir}}\n{{.Dir}}", c.without))
	if err != nil {
		return "", err
	}
	found := strings.Split(strings.TrimSpace(said), "\n") // the module, where it is, where the package is
	source := filepath.Join(tmp, "source")
	if err := os.CopyFS(source, os.DirFS(found[1])); err != nil {
		return "", err
	}
	left := filepath.Join(source, strings.TrimPrefix(found[2], found[1]))
	if err := os.RemoveAll(left); err != nil {
		return "", err
	}
	if err := os.Mkdir(left, 0o755); err != nil {
		return "", err
	}
	modfile := filepath.Join(tmp, "go.mod")
	for from, to := range map[string]string{"go.mod": modfile, "go.sum": filepath.Join(tmp, "go.sum"), "empty.go": filepath.Join(left, "empty.go")} {
		data, err := os.ReadFile(filepath.Join(w.source(c), from))
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(to, data, 0o644); err != nil {
			return "", err
		}
	}
	_, err = output(ctx, "", "go", "mod", "edit", "-replace", found[0]+"="+source, modfile)
	return modfile, err
}

// compilersMemory is GOGC for the compiler: a tenth of its time goes into
// collecting garbage otherwise.
const compilersMemory = "400"

func (w *workshop) goCommand(ctx context.Context, c component, dir string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", arguments...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+w.arch, "GOWORK=off", "GOTOOLCHAIN=auto", "GOGC="+compilersMemory)
	if c.cgoTags != "" {
		cmd.Env = slices.Concat(cmd.Env, []string{"CGO_ENABLED=1"}, w.crossCompiler())
	}
	return cmd
}

func (c component) ldflags() string {
	flags := []string{"-s", "-w"}
	if c.cgoTags != "" {
		flags = append(flags, "-extldflags", "-static")
	}
	for _, v := range c.vars {
		flags = append(flags, "-X", v)
	}
	return strings.Join(flags, " ")
}

func (w *workshop) source(c component) string {
	return filepath.Join(w.root, "test", "lab", "software", c.name)
}

// key hashes the version, the flags, the compiler and every file of the
// component's directory but tests.
func (w *workshop) key(c component) (string, error) {
	h := sha256.New()
	fmt.Fprintln(h, runtime.Version(), w.arch, c.version, c.packages, c.rename, c.ldflags())
	err := filepath.WalkDir(w.source(c), func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && len(c.modules) > 0 {
			return nil
		}
		if err != nil || d.IsDir() || strings.HasSuffix(path, "_test.go") {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		_, err = io.WriteString(h, fmt.Sprintf("%s %d\n%s", d.Name(), len(data), data))
		return err
	})
	return hex.EncodeToString(h.Sum(nil)), err
}
