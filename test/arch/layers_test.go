package arch

import (
	"bytes"
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// folders lists the product's folders from top to bottom. A package may import only from its own folder and later ones.
var folders = []string{
	"cmd/ha-install", "cmd/verb", "cmd/view", "cmd/cli",
	"provision/workflow", "provision/report", "provision/step", "provision/check", "provision/run",
	"provision/backup", "provision/machine", "provision/software", "provision/kube", "provision/etcd", "provision/remote", "provision/base",
	"templates", "inventory",
}

// depth returns the place in folders of the one that has the package, or -1.
func depth(dir string) int {
	return slices.IndexFunc(folders, func(folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") })
}

func TestImportsRunDownwards(t *testing.T) {
	for _, s := range sources(t) {
		if !s.product() || s.path == "provision/doc.go" {
			continue
		}
		if depth(s.dir()) < 0 {
			t.Errorf("%s is in none of the folders %q", s.path, folders)
		}
		for _, i := range s.imports() {
			if own, ok := strings.CutPrefix(i, module+"/"); ok && depth(own) < depth(s.dir()) {
				t.Errorf("%s imports %s, which is not in its folder or below", s.path, own)
			}
		}
	}
}

func TestEveryFolderSaysWhatBelongsThere(t *testing.T) {
	page := pages(t)["provision/README.md"]
	for _, folder := range folders {
		if !slices.ContainsFunc(sources(t), func(s source) bool { return s.dir() == folder && s.file.Doc != nil }) {
			t.Errorf("%s has no doc comment", folder)
		}
		if name, ok := strings.CutPrefix(folder, "provision/"); ok && !strings.Contains(page, "[`"+name+"`]") {
			t.Errorf("provision/README.md does not name %s", name)
		}
	}
}

func TestPackagesAndFunctionsAreShort(t *testing.T) {
	const packageLines, functionLines = 5000, 60
	lines := map[string]int{}
	for _, s := range sources(t) {
		if !s.product() {
			continue
		}
		lines[s.dir()] += bytes.Count(s.text, []byte("\n"))
		for _, d := range s.file.Decls {
			n := s.set.Position(d.End()).Line - s.set.Position(d.Pos()).Line + 1
			if f, ok := d.(*ast.FuncDecl); ok && n > functionLines {
				t.Errorf("%s: %s has %d lines, want %d at most", s.path, f.Name, n, functionLines)
			}
		}
	}
	for dir, n := range lines {
		if n >= packageLines {
			t.Errorf("package %s has %d lines, want fewer than %d: split it", dir, n, packageLines)
		}
	}
}
