package verb

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestResetRequiresTheClusterName(t *testing.T) {
	file := writeInventory(t, nil)
	rows := []struct {
		name, typed string
		flag        []string
		code        int
		want        string
	}{
		{"the name is typed", "prod\n", nil, exitcode.Unreachable, "Type the cluster's name (prod) to continue: "},
		{"with blanks around", "  prod \n", nil, exitcode.Unreachable, ""},
		{"another name is typed", "staging\n", nil, exitcode.Usage, `"staging" is not the name of the cluster, "prod"; nothing was changed`},
		{"yes is no name", "yes\n", nil, exitcode.Usage, `"yes" is not the name`},
		{"nothing is typed", "\n", nil, exitcode.Usage, `"" is not the name`},
		{"no terminal", "", nil, exitcode.Usage, "no name was typed; without a terminal use --confirm NAME"},
		{"the name by flag", "", []string{"--confirm", "prod"}, exitcode.Unreachable, ""},
		{"another name by flag", "prod\n", []string{"--confirm", "staging"}, exitcode.Usage, `"staging" is not the name`},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			code, out, errOut := run(t, row.typed, append([]string{"reset", file}, row.flag...)...)
			if code != row.code || !strings.Contains(errOut, row.want) {
				t.Errorf("exit code %d, wanted %d\nout: %s\nerr: %s", code, row.code, out, errOut)
			}
		})
	}
}

func TestResetOfAnAdoptedClusterNeedsASecondConfirmation(t *testing.T) {
	file := writeInventory(t, func(text string) string {
		text = regexp.MustCompile(`.*load-balancer.*\n`).ReplaceAllString(text, "")
		return strings.Replace(text, "  hosts:", "  adopted: {packages: true}\n  loadBalancer: {mode: external}\n  cni: {plugin: none}\n  hosts:", 1)
	})
	if code, _, errOut := run(t, "", "reset", "--confirm", "prod", file); code != exitcode.Usage || !strings.Contains(errOut, "adopt --undo") {
		t.Errorf("exit code %d: %s", code, errOut)
	}
	if code, _, errOut := run(t, "", "reset", "--confirm", "prod", "--even-if-adopted", file); code != exitcode.Unreachable {
		t.Errorf("with the flag, exit code %d: %s", code, errOut)
	}
}
