package cmd

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	// A name in double quotes refers to a verb's help; it is not to be run.
	advised = regexp.MustCompile("(?:^|[\\s`(]|bin/)ha-install ")
	// commandEnd is where a sentence or a shell takes over.
	commandEnd = regexp.MustCompile("[`\n;()#|>]|[,.:]( |$)|  ")
	// argument tells placeholders, files and hosts from the words of a sentence.
	argument = regexp.MustCompile(`^\[?[A-Z]{2}|[%./0-9]`)
)

// tryCommands checks every ha-install command in a text, and counts them.
func tryCommands(t *testing.T, where, text string) (tried int) {
	t.Helper()
	for _, at := range advised.FindAllStringIndex(text, -1) {
		line := commandEnd.Split(text[at[1]:], 2)[0]
		tried++
		if err := parseAdvice(strings.Fields(line)); err != nil {
			t.Errorf("%s: ha-install %s: %v", where, line, err)
		}
	}
	return tried
}

// parseAdvice gives the command that the words begin with to the real parser.
func parseAdvice(words []string) error {
	root := newRoot()
	c, rest, _ := root.Find(words)
	if c == root && !slices.Contains(words, "INVENTORY") || slices.Contains(words, "--help") {
		return nil // a sentence about the program
	}
	if c.HasSubCommands() && !c.Flags().HasFlags() {
		return fmt.Errorf("%q has no such verb", c.CommandPath())
	}
	if err := c.ParseFlags(rest); err != nil {
		return err
	}
	args, usage := c.Flags().Args(), strings.Fields(c.Use)[1:]
	for i, arg := range args {
		if !argument.MatchString(arg) && (i >= len(usage) || usage[i] != "NAME") {
			args = args[:i]
			break
		}
	}
	if i := slices.Index(args, "INVENTORY"); i >= 0 && (i >= len(usage) || !strings.Contains(usage[i], "INVENTORY")) {
		return fmt.Errorf("want the order %s", c.Use)
	}
	for _, flag := range option.FindAllString(c.Use, -1) {
		if !c.Flags().Changed(flag[2:]) {
			return fmt.Errorf("%s is missing", flag)
		}
	}
	return cmp.Or(c.ValidateArgs(args), c.ValidateRequiredFlags(), c.ValidateFlagGroups())
}

// folded is the text of a string expression, with %s for what is computed.
func folded(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return folded(n.X) + folded(n.Y)
		}
	}
	return "%s"
}

// mentions are texts that name a verb without advising to run it.
var mentions = strings.NewReplacer("removed by ha-install remove (", "", "asked for by ha-install ", "", "ha-install version %s", "",
	"all phases of ha-install ", "", "all that ha-install ", "")

func TestCommandsInMessagesAreComplete(t *testing.T) {
	set, tried := token.NewFileSet(), 0
	parts := map[ast.Node]bool{} // of a concatenation that was tried as a whole
	try := func(n ast.Node) bool {
		if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			parts[sum.X], parts[sum.Y] = true, true
		}
		if text := folded(n); !parts[n] && text != "%s" {
			tried += tryCommands(t, set.Position(n.Pos()).String(), mentions.Replace(text))
		}
		return true
	}
	for _, dir := range []string{".", "../provision", "../inventory", "../templates"} {
		err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, try)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if tried < 150 {
		t.Errorf("only %d commands were found", tried)
	}
}

func TestCommandsInTheManualAreComplete(t *testing.T) {
	pages, err := filepath.Glob("docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	verbAlone := regexp.MustCompile("`ha-install [a-z ]+`")
	withoutProgram := regexp.MustCompile("`([a-z]+ [^`\n]*\\.yaml[^`\n]*`)")
	tried := 0
	for _, page := range append(pages, "../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		tried += tryCommands(t, page, withoutProgram.ReplaceAllString(verbAlone.ReplaceAllString(string(text), ""), "`ha-install $1"))
	}
	if tried < 50 {
		t.Errorf("only %d commands were found", tried)
	}
}

func TestAdviceThatCannotRunIsFound(t *testing.T) {
	for _, line := range []string{"status shows it", "stats INVENTORY", "etcd disarm INVENTORY", "apply --now INVENTORY", "replace INVENTORY that host",
		"remove cp-1 INVENTORY", "backup prune INVENTORY", "restore INVENTORY", "remove --dead --force INVENTORY cp-1"} {
		if parseAdvice(strings.Fields(line)) == nil {
			t.Errorf("ha-install %s passes", line)
		}
	}
}
