package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// nfpm is run by version, which keeps it out of go.mod.
const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.2"

// listFiles returns the relative names of the files below dir, sorted.
func listFiles(dir string) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

// modeOf goes by the name, because the mode on disk depends on the umask.
func modeOf(name string) int64 {
	if strings.HasPrefix(name, "bin/") || strings.HasPrefix(name, "libexec/") {
		return 0o755
	}
	return 0o644
}

// writeArchive writes base.tar.gz. It has no entries for directories, so unpacking it
// in /usr/local keeps their owners and modes.
func (r release) writeArchive(base string, files []string) (err error) {
	out, err := os.Create(base + ".tar.gz")
	if err != nil {
		return err
	}
	packed := gzip.NewWriter(out)
	archive := tar.NewWriter(packed)
	defer func() { err = errors.Join(err, archive.Close(), packed.Close(), out.Close()) }()
	for _, name := range files {
		data, err := os.ReadFile(filepath.Join(r.prefix(), name))
		if err != nil {
			return err
		}
		header := tar.Header{Name: filepath.Base(base) + "/" + name, Mode: modeOf(name), Size: int64(len(data)), ModTime: r.time}
		if err := archive.WriteHeader(&header); err != nil {
			return err
		}
		if _, err := archive.Write(data); err != nil {
			return err
		}
	}
	return nil
}

// nfpmConfig takes the architecture and the version. Times come from SOURCE_DATE_EPOCH.
const nfpmConfig = `name: ha-install
arch: %s
version: %q
version_schema: none
release: 1
section: admin
maintainer: ha-install maintainers
description: Install and operate highly available Kubernetes over SSH
license: Apache-2.0
recommends: [ca-certificates]
disable_globbing: true
rpm: {buildhost: localhost}
contents:
- {dst: /usr/share/doc/ha-install, type: dir, file_info: {mode: 0755}}
- {dst: /usr/libexec/ha-install, type: dir, file_info: {mode: 0755}}
`

// writePackage writes a .deb or an .rpm, by the target's extension.
func (r release) writePackage(target, arch string, files []string) error {
	config := fmt.Appendf(nil, nfpmConfig, arch, r.packageVersion)
	for _, name := range files {
		installed := "/usr/" + name
		if filepath.Ext(target) == ".deb" { // Debian's zsh looks elsewhere
			installed = strings.Replace(installed, "zsh/site-functions", "zsh/vendor-completions", 1)
		}
		config = fmt.Appendf(config, "- {src: %q, dst: %q, file_info: {mode: %#o}}\n", filepath.Join(r.prefix(), name), installed, modeOf(name))
	}
	file := filepath.Join(r.work, "nfpm.yaml")
	if err := os.WriteFile(file, config, 0o644); err != nil {
		return err
	}
	if err := r.goCommand("run", nfpm, "package", "--config", file, "--target", target).Run(); err != nil {
		return fmt.Errorf("package %s: %w", filepath.Base(target), err)
	}
	return nil
}
