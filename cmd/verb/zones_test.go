package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

const twoSites = `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: lab}
spec:
  kubernetes: {version: v1.37.3}
  endpoint: {host: 192.0.2.10}
  hosts:
    - {name: lb-1, address: 192.0.2.21, role: load-balancer, zone: east}
    - {name: lb-2, address: 192.0.2.22, role: load-balancer, zone: west}
    - {name: cp-1, address: 192.0.2.11, role: control-plane, zone: east}
    - {name: cp-2, address: 192.0.2.12, role: control-plane, zone: west}
    - {name: cp-3, address: 192.0.2.13, role: control-plane, zone: west}
`

func TestValidateSaysWhichZonesMayFail(t *testing.T) {
	code, out, errOut := run(t, twoSites, "validate", "-")
	if code != 0 || !strings.Contains(out, "\nzones: east may fail, but not west\n") || !strings.Contains(errOut, ":9:") || !strings.Contains(errOut, "losing west loses quorum") {
		t.Errorf("exit code %d\n%s%s", code, out, errOut)
	}
	if _, out, _ := run(t, twoSites, "validate", "-o", "json", "-"); strings.Count(out, `"mayFail": false`) != 1 {
		t.Error(out)
	}
}

func TestDrillRefusesAnUnknownZone(t *testing.T) {
	for _, zone := range []string{"north", ""} {
		if code, _, errOut := run(t, twoSites, "drill", "--zone", zone, "--confirm", "lab", "-"); code != exitcode.Usage || !strings.Contains(errOut, "it has east, west") {
			t.Errorf("%q: exit code %d: %s", zone, code, errOut)
		}
	}
}
