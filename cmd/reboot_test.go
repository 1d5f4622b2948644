package cmd

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/exitcode"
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
