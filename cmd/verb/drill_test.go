package verb

import (
	"bytes"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestDrillUsageErrors(t *testing.T) {
	file := writeInventory(t, nil)
	for _, row := range []struct{ name, says, flag, value string }{
		{"no such scenario", "meteorite", "--scenario", "meteorite"},
		{"no writes", "--rate is 0; choose 2 to 20", "--rate", "0"},
		{"too many writes", "--rate is 21; choose 2 to 20", "--rate", "21"},
		{"one hook without the other", "power-on-hook", "--power-off-hook", "/bin/true"},
		{"another cluster's name", "is not the name of the cluster", "--confirm", "other"},
		{"no name", "--confirm NAME", "-o", "json"},
	} {
		code, _, errOut := run(t, "", "drill", row.flag, row.value, file)
		if code != exitcode.Usage || !bytes.Contains([]byte(errOut), []byte(row.says)) {
			t.Errorf("%s: exit %d\n%s", row.name, code, errOut)
		}
	}
}
