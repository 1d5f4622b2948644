package preflight

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
)

func TestKernelForCilium(t *testing.T) {
	t.Parallel()
	for release, want := range map[string]Severity{
		"5.10.0-28-amd64": OK, "6.1.0": OK, "4.18.0-553.el8_10.x86_64": OK, "5.4.0-200-generic": Error, "4.18.0-477.el8_8.x86_64": Error, "": Warning,
	} {
		s := checkedHost{cluster: &inventory.Cluster{}, facts: hostfacts.Facts{KernelRelease: release}}
		if got := decideKernel(s); got != nil {
			t.Errorf("%s with flannel: %v", release, got)
		}
		s.cluster.Spec.Network.CNI.Plugin = inventory.CNICilium
		if got := decideKernel(s); len(got) != 1 || got[0].Severity != want {
			t.Errorf("%s: %v, want %v", release, got, want)
		}
	}
}
