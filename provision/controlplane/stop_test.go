package controlplane

import (
	"os/exec"
	"strings"
	"testing"
)

// Only the script's loop over the leases runs here: the rest ends processes.
func TestLeasesAreReleasedByHostname(t *testing.T) {
	t.Parallel()
	_, loop, _ := strings.Cut(StopComponentsScript, "for lease in")
	loop, _, _ = strings.Cut(loop, "done\n")
	const stubs = `node=cp-1.example.com signed=$1
uname() { echo cp-1; }
kubectl() { case $5 in get) echo "$signed" ;; patch) echo released ;; esac; }
`
	for holder, want := range map[string]int{"cp-1_x": 2, "cp-1.example.com_x": 2, "cp-10_x": 0} {
		out, err := exec.CommandContext(t.Context(), "sh", "-euc", stubs+"for lease in"+loop+"done", "sh", holder).CombinedOutput()
		if err != nil || strings.Count(string(out), "released") != want {
			t.Errorf("%s: %q, %v", holder, out, err)
		}
	}
}
