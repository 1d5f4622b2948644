// Package rpmrepo builds RPMs and their repositories with the real rpmbuild and createrepo_c.
package rpmrepo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func run(t testing.TB, argv ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", argv, err, out)
	}
}

// Build makes the packages "NAME VERSION; Tag: value + NAME VERSION" in dir, and returns their files.
func Build(t testing.TB, dir, packages string) (files []string) {
	t.Helper()
	for text := range strings.FieldsFuncSeq(packages, func(c rune) bool { return c == '+' }) {
		files = append(files, BuildWith(t, dir, text, "%files"))
	}
	return files
}

// BuildWith makes one package, with the given sections after its description.
func BuildWith(t testing.TB, dir, text, sections string) string {
	t.Helper()
	name, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
	version, tags, _ := strings.Cut(rest, "; ")
	work := t.TempDir()
	spec := filepath.Join(work, "test.spec")
	const form = "Name: %s\nVersion: %s\nRelease: 1\nSummary: test\nLicense: none\nBuildArch: noarch\nAutoReqProv: no\n%s\n%%description\n%s\n"
	if err := os.WriteFile(spec, fmt.Appendf(nil, form, name, version, strings.ReplaceAll(tags, "; ", "\n"), sections), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, "rpmbuild", "-bb", "--dbpath", work, "-D", "_topdir "+work, "-D", "_rpmdir "+dir, "-D", "__os_install_post %{nil}", "-D", "_binary_payload w1.gzdio", spec)
	return filepath.Join(dir, "noarch", name+"-"+version+"-1.noarch.rpm")
}

// Index writes dir's repodata.
func Index(t testing.TB, dir string) {
	t.Helper()
	run(t, "createrepo_c", "--no-database", dir)
}
