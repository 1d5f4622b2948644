package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

// publishForARM64 copies the mirror, and adds what an arm64 worker runs of a release. The mirror
// itself must not change: its indexes' digests are in every cached bundle.
func (w *workshop) publishForARM64(ctx context.Context, version string, distributions []string) (err error) {
	cache := filepath.Join(w.cache, lab.ARM64Dir)
	cross := &workshop{root: w.root, cache: cache, arch: "arm64", began: w.began, log: w.log, native: w, sysroot: filepath.Join(cache, "sysroot")}
	if err := errors.Join(os.MkdirAll(filepath.Join(cache, "bin"), 0o755), os.MkdirAll(filepath.Join(cache, "images"), 0o755)); err != nil {
		return err
	}
	if cross.mirror, err = copyMirror(ctx, filepath.Join(w.cache, "mirror"), filepath.Join(cache, "mirror")); err != nil {
		return err
	}
	if err := cross.fillSysroot(ctx); err != nil {
		return err
	}
	_, err = cross.publishAll(ctx, []string{version}, distributions)
	return err
}

// copyMirror makes a copy in which nothing counts as published yet. Hard links are safe, because
// a mirror replaces its files and never writes into them.
func copyMirror(ctx context.Context, from, to string) (*mirror.Mirror, error) {
	if err := os.RemoveAll(to); err != nil {
		return nil, err
	}
	if _, err := output(ctx, "", "cp", "--archive", "--link", from, to); err != nil {
		return nil, err
	}
	stamps := filepath.Join(to, "published")
	if err := errors.Join(os.RemoveAll(stamps), os.Mkdir(stamps, 0o755)); err != nil {
		return nil, err
	}
	return mirror.Open(to)
}

// fillSysroot unpacks the packages that a native build finds installed.
func (w *workshop) fillSysroot(ctx context.Context) error {
	a, err := w.ownApt()
	if err != nil {
		return err
	}
	wanted := []string{"busybox-static", "libseccomp-dev"}
	debs, err := a.packages(ctx, false, wanted)
	for _, d := range debs {
		if err == nil && slices.Contains(wanted, d.name) {
			_, err = output(ctx, "", "dpkg-deb", "--extract", d.file, w.sysroot)
		}
	}
	return err
}

// crossCompiler is the environment for C code of another architecture.
func (w *workshop) crossCompiler() []string {
	if w.native == nil {
		return nil
	}
	return []string{"CC=aarch64-linux-gnu-gcc", "PKG_CONFIG_SYSROOT_DIR=" + w.sysroot,
		"PKG_CONFIG_LIBDIR=" + filepath.Join(w.sysroot, "usr/lib/aarch64-linux-gnu/pkgconfig")}
}

// mastersOnly are the programs that no worker gets. etcd is built as "server".
var mastersOnly = []string{"kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "server", "etcdctl", "etcdutl"}

// compileForWorker is compile, with a script that fails in place of each program of masters.
// ha-install downloads every role's software for each architecture.
func (w *workshop) compileForWorker(ctx context.Context, c component, out string) error {
	var packages []string
	for i, name := range c.names() {
		if !slices.Contains(mastersOnly, name) {
			packages = append(packages, c.packages[i])
			continue
		}
		script := "#!/bin/sh\necho 'the lab has not compiled " + name + " for " + w.arch + "' >&2\nexit 1\n"
		if err := os.WriteFile(filepath.Join(out, name), []byte(script), 0o755); err != nil {
			return err
		}
	}
	if c.packages = packages; len(packages) == 0 {
		return nil
	}
	return w.compile(ctx, c, out)
}
