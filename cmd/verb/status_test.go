package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestStatusIntervalErrors(t *testing.T) {
	if code, _, errOut := run(t, "", "status", "--interval", "5s", writeInventory(t, nil)); code != exitcode.Usage || !strings.Contains(errOut, "--watch") {
		t.Errorf("--interval without --watch: exit code %d: %s", code, errOut)
	}
	if code, _, errOut := run(t, "", "status", "--watch", "--interval", "0s", writeInventory(t, nil)); code != exitcode.Usage || !strings.Contains(errOut, "--interval 0s") {
		t.Errorf("exit code %d: %s", code, errOut)
	}
}
