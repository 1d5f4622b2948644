package arch

import (
	"go/ast"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// shellSyntax matches what scripts have, and help texts and configuration files do not.
var shellSyntax = regexp.MustCompile(`(?m)^\s*(set -[eu]+|exit \d+|exec .*|fi|done|esac)$|; (fi|done)$|"\$[0-9@]|[<>]/dev/null|^\w+\(\) \{`)

func isScript(text string) bool {
	return strings.Contains(strings.TrimSuffix(text, "\n"), "\n") && shellSyntax.MatchString(text)
}

// ShellCheck sees only files, and the simulator knows a script by the name of its file.
func TestShellOfSeveralLinesStandsInFiles(t *testing.T) {
	const framing = "provision/remote/sshhost/shell.go" // wraps each command for a shell that stays open
	for _, s := range sources(t) {
		if !s.product() || s.path == framing {
			continue
		}
		for node := range ast.Preorder(s.file) {
			literal, ok := node.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				continue
			}
			if text, _ := strconv.Unquote(literal.Value); isScript(text) {
				t.Errorf("%s: move this script into a .sh file, and load it with shell.Script", s.set.Position(literal.Pos()))
			}
		}
	}
}

func TestScriptsAreToldFromOtherText(t *testing.T) {
	for text, want := range map[string]bool{
		"set -eu\nsync\n":                        true,
		"for f in *; do\n\tcat \"$f\"\ndone\n":   true,
		"mkdir -p -- \"$1\"\nsync":               true,
		"exec dnf upgrade </dev/null\n":          false,
		"[Service]\nExecStart=/usr/bin/true\n":   false,
		"Stop it; then\nrun the command again\n": false,
	} {
		if got := isScript(text); got != want {
			t.Errorf("isScript(%q) = %t, want %t", text, got, want)
		}
	}
}

// flushOfEverything matches a sync that has neither -d nor -f.
var flushOfEverything = regexp.MustCompile(`(?m)^(?:[^#\n]*(?:[;&|{(!]|\b(?:then|do|else|if)|-exec))?[ \t]*sync(?:[ \t]*(?:$|[;&|)])|[ \t]+(?:--|[^- \t\n]))`)

// The sync of uutils, which Ubuntu has from 25.10 on, ignores its files unless it gets -d or -f. It then flushes every
// disk and hides errors, so a dead NFS mount would hang a run. -d also flushes a directory's entries.
func TestScriptsFlushOnlyTheirOwnFiles(t *testing.T) {
	for text, want := range map[string]bool{
		"sync": true, `	sync -- "$f"`: true, `mv a b && sync "$dir"`: true, "find . -exec sync -- {} +": true, "if a; then sync; fi": true,
		`sync -d -- "$f"`: false, "sync -f .": false, `if [ "$2" = sync ]; then`: false, "# first; sync it": false, "import --sync-fs -": false,
	} {
		if got := flushOfEverything.MatchString(text); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
	product := os.DirFS("../..")
	for _, top := range []string{"cmd", "provision", "templates"} {
		err := fs.WalkDir(product, top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".sh" {
				return err
			}
			text, err := fs.ReadFile(product, name)
			for _, found := range flushOfEverything.FindAll(text, -1) {
				t.Errorf("%s: %s: write sync -d FILE, or sync -f DIRECTORY", name, found)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}
