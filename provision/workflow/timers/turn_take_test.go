package timers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestABackupWarnsIfItLeavesNoSpaceForARestore(t *testing.T) {
	run := ScheduledRun{Root: t.TempDir()}
	if err := os.MkdirAll(filepath.Join(run.Root, "var/lib/etcd"), 0o700); err != nil {
		t.Fatal(err)
	}
	if said := run.lackOfSpace(1 << 20); said != "" {
		t.Errorf("a small database: %s", said)
	}
	if said := run.lackOfSpace(400e12); !strings.Contains(said, "a restore needs 800 TB") {
		t.Errorf("a database that no disk holds twice: %q", said)
	}
}
