// Package arch asserts the shape of the source: what may import what, and what
// must not appear anywhere.
package arch

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/ha-install/ha-install"

// root is the repository, seen from this package.
const root = "../.."

// source is one Go file.
type source struct {
	path string // from the root
	text []byte
	file *ast.File
	set  *token.FileSet
}

func (s source) dir() string { return path.Dir(s.path) }

func (s source) test() bool { return strings.HasSuffix(s.path, "_test.go") }

// product says whether the file ends up in the program.
func (s source) product() bool { return !s.test() && !strings.HasPrefix(s.path, "test/") }

// sources are all Go files of the repository.
func sources(t *testing.T) []source {
	t.Helper()
	all, err := parsed()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 50 {
		t.Fatalf("only %d Go files were found", len(all))
	}
	return all
}

// parsed is what every test here looks at, and none changes.
var parsed = sync.OnceValues(func() (all []source, err error) {
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, name)
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || rel != "." && strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		s := source{path: filepath.ToSlash(rel), set: token.NewFileSet()}
		if s.text, err = os.ReadFile(name); err != nil {
			return err
		}
		s.file, err = parser.ParseFile(s.set, s.path, s.text, parser.ParseComments)
		all = append(all, s)
		return err
	})
	return all, err
})

func (s source) imports() []string {
	var paths []string
	for _, i := range s.file.Imports {
		paths = append(paths, strings.Trim(i.Path.Value, `"`))
	}
	return paths
}

func TestOnlyCmdKnowsTheTerminal(t *testing.T) {
	for _, s := range sources(t) {
		for _, i := range s.imports() {
			if i == "github.com/spf13/cobra" && !strings.HasPrefix(s.path, "cmd/") && !strings.HasPrefix(s.path, "test/") {
				t.Errorf("%s imports cobra; only cmd may", s.path)
			}
		}
	}
}

// Whatever imports one of kubeadm's packages is linked with most of Kubernetes.
func TestOnlyItsOwnPackageKnowsKubeadm(t *testing.T) {
	for _, s := range sources(t) {
		for _, i := range s.imports() {
			if strings.HasPrefix(i, "k8s.io/kubernetes/") && s.dir() != "templates/kubeadm" && !strings.HasPrefix(s.path, "test/") {
				t.Errorf("%s imports %s; only templates/kubeadm may", s.path, i)
			}
		}
	}
}

// uses calls f with each selector (context.Background) in the file, by the
// package's own name.
func (s source) uses(f func(name string, at token.Position)) {
	ast.Inspect(s.file, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := sel.X.(*ast.Ident); ok {
				f(x.Name+"."+sel.Sel.Name, s.set.Position(sel.Pos()))
			}
		}
		return true
	})
}

func TestForbiddenCalls(t *testing.T) {
	const main = "cmd/ha-install/main.go"
	onFakeClock := []string{"test/helper/fakeclock", "test/helper/scenario"} // a sleep only advances the clock
	for _, s := range sources(t) {
		s.uses(func(name string, at token.Position) {
			switch name {
			case "context.Background", "context.TODO":
				if s.product() && (s.path != main || name == "context.TODO") {
					t.Errorf("%s: %s; only %s makes a context, all others are given theirs", at, name, main)
				}
			case "time.Sleep":
				if !s.test() && !slices.Contains(onFakeClock, s.dir()) {
					t.Errorf("%s: time.Sleep; wait for a fact, with a deadline", at)
				}
			case "ssh.InsecureIgnoreHostKey":
				t.Errorf("%s: host keys are always verified", at)
			case "os.Exit":
				if s.product() && s.path != main {
					t.Errorf("%s: os.Exit; return an error", at)
				}
			case "t.Skip", "t.Skipf", "t.SkipNow":
				t.Errorf("%s: %s; a test that cannot run is no test", at, name)
			}
		})
	}
}

// TestTLSIsVerified permits one place to verify in its own way: what listens
// on a host's loopback with a certificate that it has made itself.
func TestTLSIsVerified(t *testing.T) {
	const ownWay = "provision/kube/loopback.go"
	for _, s := range sources(t) {
		if s.path == ownWay {
			if n := bytes.Count(s.text, []byte("InsecureSkipVerify: true")); n != 1 || !bytes.Contains(s.text, []byte("VerifyConnection:")) {
				t.Errorf("%s: %d unverified TLS configurations, want one with VerifyConnection", s.path, n)
			}
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			pair, ok := n.(*ast.KeyValueExpr)
			if !ok {
				return true
			}
			key, ok := pair.Key.(*ast.Ident)
			if ok && key.Name == "InsecureSkipVerify" && s.product() {
				t.Errorf("%s: InsecureSkipVerify", s.set.Position(pair.Pos()))
			}
			return true
		})
	}
}

func TestFilesAreShortAndFinished(t *testing.T) {
	const most = 450
	for _, s := range sources(t) {
		if n := bytes.Count(s.text, []byte("\n")); n > most {
			t.Errorf("%s has %d lines, want %d at most: split it", s.path, n, most)
		}
		for _, group := range s.file.Comments {
			for _, word := range []string{"TO" + "DO", "FIX" + "ME", "XX" + "X"} {
				if strings.Contains(group.Text(), word) {
					t.Errorf("%s: a comment says %s", s.set.Position(group.Pos()), word)
				}
			}
		}
	}
}

func TestPackagesAreDocumented(t *testing.T) {
	documented, packages := map[string]bool{}, map[string]bool{}
	for _, s := range sources(t) {
		if s.product() {
			packages[s.dir()] = true
			documented[s.dir()] = documented[s.dir()] || s.file.Doc != nil
		}
	}
	for dir := range packages {
		if !documented[dir] {
			t.Errorf("package %s has no doc comment", dir)
		}
	}
}

// topLevel is agreed with the project's owner. What the build makes (bin) is
// not committed.
var topLevel = []string{"cmd", "provision", "templates", "inventory", "test", "go.mod", "go.sum", "Makefile", "README.md", "LICENSE"}

func TestTopLevel(t *testing.T) {
	ignored, err := os.ReadFile(filepath.Join(root, ".gitignore"))
	if err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		made := strings.Contains("\n"+string(ignored), "\n/"+e.Name()+"/\n")
		if !strings.HasPrefix(e.Name(), ".") && !made && !slices.Contains(topLevel, e.Name()) {
			t.Errorf("%s does not belong to the top level; agreed are %q and dot files", e.Name(), topLevel)
		}
	}
}
