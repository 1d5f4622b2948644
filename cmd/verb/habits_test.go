package verb

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestTheInventoryOfTheWorkingDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"inventory.yaml", "prod", "clusters/a"} {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []struct {
		use         string
		check       cobra.PositionalArgs
		given, want string // want is "" for a usage error
	}{
		{"status INVENTORY", cobra.ExactArgs(1), "", "inventory.yaml"},
		{"status INVENTORY", cobra.ExactArgs(1), "typo", "typo"},
		{"remove INVENTORY HOST", cobra.ExactArgs(2), "cp-1.example.com", "inventory.yaml cp-1.example.com"},
		{"remove INVENTORY HOST", cobra.ExactArgs(2), "prod", ""},
		{"remove INVENTORY HOST", cobra.ExactArgs(2), "", ""},
		{"reboot INVENTORY [HOST...]", cobra.MinimumNArgs(1), "cp-1 cp-2", "inventory.yaml cp-1 cp-2"},
		{"reboot INVENTORY [HOST...]", cobra.MinimumNArgs(1), "prod cp-1", "prod cp-1"},
		{"reboot INVENTORY [HOST...]", cobra.MinimumNArgs(1), "missing.yml", "missing.yml"},
		{"reboot INVENTORY [HOST...]", cobra.MinimumNArgs(1), "clusters/b", "clusters/b"},
		{"reboot INVENTORY [HOST...]", cobra.MinimumNArgs(1), "- cp-1", "- cp-1"},
		{"objects INVENTORY [KIND/NAME]", cobra.MinimumNArgs(1), "deployment/web", "inventory.yaml deployment/web"},
		{"user NAME INVENTORY", cobra.ExactArgs(2), "alice", "alice inventory.yaml"},
		{"user NAME INVENTORY", cobra.ExactArgs(2), "inventory.yaml", ""},
	} {
		var got []string
		var said strings.Builder
		c := &cobra.Command{Use: row.use, Args: row.check, SilenceErrors: true, SilenceUsage: true}
		c.RunE = func(_ *cobra.Command, args []string) error { got = args; return nil }
		cli.AllowDefaultInventory(c)
		c.SetErr(&said)
		c.SetArgs(append([]string{}, strings.Fields(row.given)...))
		err := c.Execute()
		if !slices.Equal(got, strings.Fields(row.want)) || (err != nil) != (row.want == "") {
			t.Errorf("%s with %q: got %q, %v; want %q", row.use, row.given, got, err, row.want)
		}
		if took := row.want != "" && row.want != row.given; strings.Contains(said.String(), "using inventory.yaml") != took {
			t.Errorf("%s with %q says %q", row.use, row.given, &said)
		}
	}
	if code, _, errOut := run(t, "", "validate"); code == exitcode.Usage || !strings.Contains(errOut, "using inventory.yaml") {
		t.Errorf("validate: exit code %d, %s", code, errOut)
	}
}

func TestEveryVerbThatAsksHasADryRun(t *testing.T) {
	file := writeInventory(t, nil)
	for name, c := range verbs(newRoot()) {
		if c.Flags().Lookup("yes") == nil && c.Flags().Lookup("confirm") == nil {
			continue
		}
		if c.Flags().Lookup("dry-run") == nil {
			t.Errorf("%s lacks --dry-run", name)
		}
		if plan := c.Flags().Lookup("plan"); plan != nil && plan.Value.Type() == "bool" {
			if err := c.ParseFlags([]string{"--dry-run"}); err != nil || plan.Value.String() != "true" || !plan.Changed {
				t.Errorf("%s --dry-run does not set --plan: %v", name, err)
			}
		}
	}
	for _, name := range []string{"apply", "reset", "drill"} { // they ask nothing, and go on to the hosts
		if code, _, errOut := run(t, "", name, "--dry-run", file); code != exitcode.Unreachable {
			t.Errorf("%s --dry-run: exit code %d, %s", name, code, errOut)
		}
	}
}

func TestHelpBeginsWithTheUsageAndEndsWithAPage(t *testing.T) {
	for name, c := range verbs(newRoot()) {
		_, out, _ := run(t, "", append(strings.Fields(name), "--help")...)
		page := regexp.MustCompile(`\nManual: cmd/docs/([\w-]+\.md)(#\S+)?\n$`).FindStringSubmatch(out)
		if !strings.HasPrefix(out, "Usage:\n") || page == nil || page[1] == "README.md" && c.Name() != "migrate" {
			t.Errorf("%s --help:\n%s", name, out)
			continue
		}
		headings := regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(readPage(t, "../docs/"+page[1]), -1)
		if page[2] != "" && !slices.ContainsFunc(headings, func(h []string) bool { return anchorOf(h[1]) == page[2] }) {
			t.Errorf("%s: %s has no heading %s", name, page[1], page[2])
		}
	}
}

func TestOtherToolsVerbsGetASuggestion(t *testing.T) {
	for typed, want := range map[string]string{
		"backup restore": "ha-install restore", "etcd snapshot": "ha-install backup create", "diff": "ha-install plan", "rollback": "ha-install upgrade back",
	} {
		if code, _, errOut := run(t, "", append(strings.Fields(typed), "inventory.yaml")...); code != exitcode.Usage || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit code %d, %s", typed, code, errOut)
		}
	}
}
