//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"
)

// zones gives a running cluster zones, cuts off those that have a balancer, and takes the zones away.
func zones(t *testing.T) {
	zoneOf := map[any]string{"lb-1": "rack-a", "cp-1": "rack-a", "w-1": "rack-a", "lb-2": "rack-b", "cp-2": "rack-b", "cp-3": "rack-c"}
	path := writeInventory(t, nil, func(d document) {
		for _, h := range d.spec()["hosts"].([]any) {
			h.(map[string]any)["zone"] = zoneOf[h.(map[string]any)["name"]]
		}
	})
	inRackA := func() string {
		return strings.Join(strings.Fields(kubectl(t, "get", "nodes", "-o", "name", "--selector", "topology.kubernetes.io/zone=rack-a")), " ")
	}
	awaitFaultless(t, path, 3*time.Minute)
	ha(t, "apply", path).want(t, 0)
	if got := inRackA(); got != "node/cp-1 node/w-1" {
		t.Errorf("rack-a has %s", got)
	}
	wantPrinted(t, ha(t, "status", path), 0, "any one may fail: rack-a, rack-b, rack-c")
	if r := ha(t, "preflight", "-o", "json", path); strings.Count(r.stdout, "the farthest master") != len(masters) {
		t.Errorf("preflight has not measured from every master\n%s", r.tail())
	}

	report := played(t, ha(t, "drill", "--confirm", clusterName, "-o", "json", "--zone", "rack-a,rack-b", path))
	if len(report.Scenarios) != 2 {
		t.Fatalf("%d scenarios ran", len(report.Scenarios))
	}
	felt := false
	for _, s := range report.Scenarios {
		t.Logf("%s (%s): write gap %s, takeovers %+v, healthy %s after the repair", s.Scenario, s.Hosts, s.WriteGap(), s.Takeovers, s.Recovered)
		felt = felt || s.Moved > 0
	}
	if !felt { // one of them had the VIP
		t.Error("no request failed, so no zone was cut off")
	}
	for host, left := range onEach(t, []string{"cp-1", "cp-2", "w-1"}, "iptables -t mangle -S | grep DRILL; exit 0") {
		if left != "" {
			t.Errorf("%s still has %s", host, left)
		}
	}

	ha(t, "apply", writeInventory(t, nil, nil)).want(t, 0)
	if got := inRackA(); got != "" {
		t.Errorf("without zones, %s keep the label", got)
	}
}
