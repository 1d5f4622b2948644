package verb

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestUnreachableHosts(t *testing.T) {
	file := writeInventory(t, nil)
	for _, args := range [][]string{{"apply", file}, {"reset", "--confirm", "prod", file}} {
		code, _, errOut := run(t, "", args...)
		if code != exitcode.Unreachable {
			t.Errorf("%s: exit code %d, wanted %d: %s", args[0], code, exitcode.Unreachable, errOut)
		}
		for _, name := range []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3"} {
			if !strings.Contains(errOut, name) {
				t.Errorf("%s: %s is not named: %s", args[0], name, errOut)
			}
		}
	}
}

func TestPreflightOfUnreachableHostsIsATable(t *testing.T) {
	code, out, errOut := run(t, "", "preflight", writeInventory(t, func(s string) string { return strings.Replace(s, "bundle.tar", "elsewhere.tar", 1) }))
	if code != exitcode.Preflight || !strings.Contains(out, "cp-3") || !strings.HasPrefix(errOut, "warning: skipping the bundle's host requirements") {
		t.Errorf("exit code %d\n%s%s", code, out, errOut)
	}
}

func TestStatusOfUnreachableHostsIsUnknown(t *testing.T) {
	code, out, _ := run(t, "", "status", "-o", "json", writeInventory(t, nil))
	var st struct {
		Quorum struct{ State string }
		Hosts  []struct{ Name, SSH string }
	}
	if err := json.Unmarshal([]byte(out), &st); err != nil || code != exitcode.Unknown && code != exitcode.NoQuorum || len(st.Hosts) != 5 {
		t.Errorf("exit code %d, %v\n%s", code, err, out)
	}
}
