package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha-install/ha-install/provision/software/bundle"
)

// writeSBOM lists the modules that are linked into the binary.
func (r release) writeSBOM(target string) error {
	info, err := buildinfo.ReadFile(r.binary())
	if err != nil {
		return err
	}
	subject := goComponent("application", module, r.version)
	if subject.SHA256, err = sumOf(r.binary()); err != nil {
		return err
	}
	parts := []bundle.Component{goComponent("library", "stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, m := range info.Deps {
		parts = append(parts, goComponent("library", m.Path, m.Version))
	}
	data, err := bundle.CycloneDX(subject, parts)
	if err != nil {
		return err
	}
	return os.WriteFile(target, data, 0o644)
}

func goComponent(kind, path, version string) bundle.Component {
	return bundle.Component{Type: kind, Name: path, Version: version, PURL: "pkg:golang/" + path + "@" + url.QueryEscape(version)}
}

// writeSums writes SHA256SUMS. A signature of that file covers the whole release.
func writeSums(dir string) error {
	names, err := listFiles(dir)
	if err != nil {
		return err
	}
	var sums []byte
	for _, name := range names {
		sum, err := sumOf(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%s  %s\n", sum, name)
	}
	return os.WriteFile(filepath.Join(dir, "SHA256SUMS"), sums, 0o644)
}

func sumOf(file string) (string, error) {
	data, err := os.ReadFile(file)
	return fmt.Sprintf("%x", sha256.Sum256(data)), err
}
