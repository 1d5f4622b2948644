package defaults

import (
	"os/exec"
	"testing"
)

func TestTheScriptReadsThisMachine(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "sh", "-c", loadScript, "ha-install-load").Output()
	l, failed := parseLoad(out)
	if err != nil || failed != nil || l.reservedMemory <= 0 || l.availableMemory > l.memory || l.podProcesses <= 0 || l.freeSpace > 100 {
		t.Errorf("%v, %v: %s", err, failed, out)
	}
}
