package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestBadDrainFlagsAreRefusedBeforeAnyHostIsAsked(t *testing.T) {
	path := writeInventory(t, func(text string) string {
		return text + "    - {name: w-1, role: worker, address: 127.0.0.9, internalAddress: 198.51.100.31}\n"
	})
	for line, want := range map[string]string{
		"upgrade INVENTORY --workload-timeout 0s":                   "want a second or more",
		"reboot INVENTORY --workload-timeout 0s":                    "want a second or more",
		"remove INVENTORY w-1 --workload-timeout -1m":               "want a second or more",
		"reboot INVENTORY --workload-timeout 1m --ignore-workloads": "ignore-workloads",
		"upgrade INVENTORY --leave-out cp-1,w-77":                   `no worker "cp-1", "w-77"`,
		"upgrade back INVENTORY --leave-out lb-1":                   `no worker "lb-1"`,
		"reboot INVENTORY w-1 --leave-out W-1":                      "named both",
	} {
		code, _, errOut := run(t, "", strings.Fields(strings.Replace(line, "INVENTORY", path, 1))...)
		if code != exitcode.Usage || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit %d: %s", line, code, errOut)
		}
	}
}
