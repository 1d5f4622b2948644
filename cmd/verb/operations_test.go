package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestMistakesAreNamedBeforeAnyHostIsAsked(t *testing.T) {
	file := writeInventory(t, nil)
	for line, want := range map[string]string{
		"reboot FILE cp-9":                        `no host "cp-9"; it has lb-1`,
		"reboot --window tonight FILE":            "is no window",
		"reboot --timeout 0 FILE":                 "a second or more",
		"backup objects FILE":                     "--from is missing",
		"backup objects --from b --file FILE":     "name a new file",
		"restore objects --from b FILE":           "nothing is selected",
		"status -o prometheus --watch FILE":       "without --watch",
		"audit --report /no/such/audit.html FILE": "--report",
	} {
		if code, _, errOut := run(t, "", strings.Fields(strings.ReplaceAll(line, "FILE", file))...); code != exitcode.Usage || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit %d, %s", line, code, errOut)
		}
	}
	if code, _, errOut := run(t, "", "reboot", file, "CP-1,lb-2"); code != exitcode.Unreachable {
		t.Errorf("other spellings of hosts: exit %d, %s", code, errOut)
	}
}

func TestAMissingAddonBlocksNoRepair(t *testing.T) {
	file := writeInventory(t, func(text string) string {
		return strings.Replace(text, "  hosts:", "  addons: [{name: web, manifest: gone.yaml}]\n  hosts:", 1)
	})
	if _, out, errOut := run(t, "", "validate", file); !strings.Contains(out+errOut, "spec.addons[0]") {
		t.Errorf("validate: %s%s", out, errOut)
	}
	if _, _, errOut := run(t, "", "replace", "--confirm", "cp-1", file, "cp-1"); strings.Contains(errOut, "addons") {
		t.Errorf("replace: %s", errOut)
	}
}
