package controlplane

import (
	"os/exec"
	"strconv"
	"testing"

	"github.com/ha-install/ha-install/provision/check/preflight"
)

// A host that passes preflight must pass the script's check too. Otherwise an upgrade would
// fail after it has changed other masters.
func TestFreeSpaceLimitMatchesPreflight(t *testing.T) {
	for _, row := range []struct {
		mb   int
		fits bool
	}{{preflight.StagingMB, true}, {preflight.StagingMB - 1, false}} {
		df := `df() { printf 'Filesystem\n/dev/x 0 0 ` + strconv.Itoa(row.mb<<10) + ` 0%% /\n'; }` + "\n"
		out, err := exec.Command("sh", "-c", df+FreeSpaceFunction+"room /etc/kubernetes").CombinedOutput()
		if (err == nil) != row.fits {
			t.Errorf("%d MB are free: %v\n%s", row.mb, err, out)
		}
	}
}
