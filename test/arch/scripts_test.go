package arch

import (
	"go/ast"
	"go/token"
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
