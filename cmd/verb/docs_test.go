package verb

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

// verbs returns the runnable commands by name, such as "backup create".
// It skips the hidden ones, which only systemd calls.
func verbs(c *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	for _, sub := range c.Commands() {
		if sub.Hidden {
			continue
		}
		if name := strings.TrimPrefix(sub.CommandPath(), "ha-install "); !sub.HasSubCommands() || sub.Flags().HasFlags() {
			all[name] = sub
		}
		for name, below := range verbs(sub) {
			all[name] = below
		}
	}
	return all
}

// manualPages returns the paths of all pages that users read, and of the scripts that they show.
func manualPages(t *testing.T) []string {
	t.Helper()
	pages := []string{"../../README.md"}
	for _, pattern := range []string{"../docs/*.md", "../docs/*/*.sh", "../../.github/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("nothing matches %s: %v", pattern, err)
		}
		pages = append(pages, found...)
	}
	return pages
}

func TestEveryVerbAndExitCodeIsInTheManual(t *testing.T) {
	written := "" // the generated references name every verb anyway
	for _, file := range manualPages(t) {
		if !strings.HasPrefix(file, "../docs/reference-") {
			written += readPage(t, file)
		}
	}
	all := verbs(newRoot())
	if len(all) < 30 {
		t.Errorf("only %d verbs were found", len(all))
	}
	for name := range all {
		if !strings.Contains(written, "`"+name+"`") && !strings.Contains(written, "ha-install "+name) {
			t.Errorf("no page explains `%s`", name)
		}
	}
	codes := regexp.MustCompile(`(?m)^  (\d+) `).FindAllStringSubmatch(exitcode.Help, -1)
	if len(codes) < 20 {
		t.Errorf("only %d exit codes were found", len(codes))
	}
	for _, code := range codes {
		if !strings.Contains(readPage(t, "../docs/automation.md"), "\n| "+code[1]+" | ") {
			t.Errorf("docs/automation.md does not have exit code %s", code[1])
		}
	}
}

var (
	quoted  = regexp.MustCompile("`[^`\n]+`")
	called  = regexp.MustCompile("(?m)(?:^(?:\\$ |[\t ]+)?|`|bin/)ha-install ([a-z][^`\n#]*)")
	subject = regexp.MustCompile(`(?m)^ *ha-install `)
	option  = regexp.MustCompile(`--[a-z][a-z-]+`)
)

// withoutSubjects drops the program's name where it begins a line of prose, which is no command.
func withoutSubjects(page string) string {
	parts := strings.Split(page, "```")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = subject.ReplaceAllString(parts[i], "")
	}
	return strings.Join(parts, "```")
}

func TestEachVerbsHelpShowsItsSwitchesPlainly(t *testing.T) {
	for _, c := range verbs(newRoot()) {
		var help strings.Builder
		line := append(strings.Fields(c.CommandPath())[1:], "--help")
		Execute(t.Context(), line, nil, &help, &help)
		if !strings.Contains(help.String(), " --debug  ") || strings.Contains(help.String(), "true|false") {
			t.Errorf("%q:\n%s", line, &help)
		}
	}
}

// TestTheManualNamesCommandsAndFlagsThatExist tries the command lines of the
// README and the manual against the program's own verbs and flags.
func TestTheManualNamesCommandsAndFlagsThatExist(t *testing.T) {
	root := newRoot()
	flags, known := map[string]bool{"--help": true}, map[*cobra.Command]bool{}
	for _, c := range verbs(root) {
		known[c] = true
		c.Flags().VisitAll(func(f *pflag.Flag) { flags["--"+f.Name] = true })
	}
	strictHelp(root)
	lines := 0
	for _, file := range manualPages(t) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range called.FindAllStringSubmatch(withoutSubjects(string(text)), -1) {
			lines++
			c, _, err := root.Find(strings.Fields(strings.TrimPrefix(line[1], "help ")))
			if err != nil || !known[c] && c.Name() != "completion" && !c.IsAdditionalHelpTopicCommand() {
				t.Errorf("%s: ha-install %s: no such command", file, line[1])
				continue
			}
			for _, flag := range option.FindAllString(line[1], -1) {
				if flag != "--help" && c.Flags().Lookup(flag[2:]) == nil {
					t.Errorf("%s: ha-install %s: no flag %s", file, line[1], flag)
				}
			}
		}
		for _, code := range quoted.FindAllString(string(text), -1) {
			if strings.HasPrefix(code, "`--") && !flags[option.FindString(code)] {
				t.Errorf("%s: %s is not a flag of any verb", file, code)
			}
		}
	}
	if lines < 50 {
		t.Errorf("only %d command lines were found", lines)
	}
}
