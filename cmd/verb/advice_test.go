package verb

import (
	"cmp"
	"errors"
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

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

var (
	// A name in double quotes refers to a verb's help; it is not to be run.
	advised = regexp.MustCompile("(?:^|[\\s`(]|bin/)ha-install ")
	// optional is what a usage line has in brackets.
	optional = regexp.MustCompile(`\[[^]]*\]`)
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

// parseAdvice runs the command at the start of words through the real parser.
func parseAdvice(words []string) error {
	root := newRoot()
	c, rest, _ := root.Find(words)
	if c == root && !slices.Contains(words, "INVENTORY") || slices.Contains(words, "--help") {
		return nil // a sentence about the program
	}
	if c.HasSubCommands() && !c.LocalNonPersistentFlags().HasFlags() {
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
	for _, flag := range option.FindAllString(optional.ReplaceAllString(c.Use, ""), -1) {
		if moment := flag == "--from" && c.Flags().Changed("at"); !c.Flags().Changed(flag[2:]) && !moment {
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
	"all phases of ha-install ", "", "all that ha-install ", "", "not an ha-install inventory", "",
	"--timeout %s", "--timeout 1s") // a computed time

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
	for _, dir := range []string{"..", "../../provision", "../../inventory", "../../templates"} {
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
	pages, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	verbAlone := regexp.MustCompile("`ha-install [a-z ]+`")
	withoutProgram := regexp.MustCompile("`([a-z]+ [^`\n]*\\.yaml[^`\n]*`)")
	tried := 0
	for _, page := range append(pages, "../../README.md") {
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

func TestAdviceForErrors(t *testing.T) {
	in := func(err error) error {
		return phase.Join(errors.New("x"), &phase.Error{Phase: "cp-1: init", Part: "do", Err: err})
	}
	rows := []struct {
		name string
		err  error
		want string
	}{
		{"a refusal has its own advice", in(&quorum.Error{}), ""},
		{"a live master has its own advice", in(&liveness.AliveError{}), ""},
		{"a host key error has its own advice", &session.UnreachableError{Err: &host.HostKeyError{}}, ""},
		{"what preflight found", in(&preflight.Failure{}), "ignoreErrors"},
		{"no key was accepted", &session.UnreachableError{Err: &host.AuthError{}}, "identityFiles"},
		{"a penalized host is not dead", &session.UnreachableError{Err: &host.UnreachableError{Err: host.ErrPenalized}, Run: "replace it"}, "PerSourcePenaltyExemptList"},
		{"a host that does not answer", &session.UnreachableError{Err: &host.UnreachableError{Err: errors.New("x")}}, "firewall"},
		{"a full disk", in(&host.NoSpaceError{}), "free disk space"},
		{"kubeadm", in(&kubehost.StepError{}), "/var/lib/ha-install/steps"},
		{"a gate that did not pass", in(errors.New("boom")), "run the same command again"},
		{"a command on a host", in(&host.RunError{}), "run the same command again"},
		{"a lost connection", host.ErrConnectionLost, "run the same command again"},
		{"a wrong command line", &exitcode.UsageError{Err: errors.New("x")}, ""},
		{"anything else", errors.New("x"), ""},
	}
	for _, row := range rows {
		if got := exitcode.AdviceFor(row.err); !strings.Contains(got, row.want) || (row.want == "") != (got == "") {
			t.Errorf("%s: %q, wanted %q in it", row.name, got, row.want)
		}
	}
	file := writeInventory(t, nil)
	if _, _, errOut := run(t, "", "apply", file); !strings.Contains(errOut, "\n  next: check that the host is up") {
		t.Errorf("the output has no advice:\n%s", errOut)
	}
}
