package inventory

import (
	"fmt"
	"strings"
	"testing"
)

// zoned gives the hosts of base these zones in turn, and adds more lines after them.
func zoned(t *testing.T, more string, zones ...string) []byte {
	t.Helper()
	text := edit(t, base, afterHosts, more+afterHosts)
	for i, name := range []string{"cp-1", "cp-2", "cp-3", "lb-1", "lb-2"} {
		if zones[i] != "" {
			text = edit(t, text, "name: "+name+"\n", "name: "+name+"\n      zone: "+zones[i]+"\n")
		}
	}
	return []byte(text)
}

func TestAZoneLabelsItsNode(t *testing.T) {
	const more = `    - {name: "w-[1:2]", address: "192.0.2.[31:32]", role: worker, group: east}
    - {name: w-3, address: 192.0.2.33, role: worker, group: east, zone: b}
    - {name: w-4, address: 192.0.2.34, role: worker}
    - {name: lb-3, address: 192.0.2.23, role: load-balancer, group: east}
  groups:
    - {name: east, zone: Rack_1, labels: {disk: ssd}}
`
	c, _, err := Parse("f", zoned(t, more, "a", "b", "c", "a", "b"))
	if err != nil {
		t.Fatal(err)
	}
	const label = "topology.kubernetes.io/zone:"
	for name, want := range map[string]string{
		"cp-3": "c map[" + label + "c]", "lb-1": "a map[]", "lb-3": "Rack_1 map[]", "w-4": " map[]",
		"w-2": "Rack_1 map[disk:ssd " + label + "Rack_1]", "w-3": "b map[disk:ssd " + label + "b]",
	} {
		if h, _ := c.HostByName(name); fmt.Sprint(h.Zone, " ", h.Labels) != want {
			t.Errorf("%s: %s %v, want %s", name, h.Zone, h.Labels, want)
		}
	}
	if got := fmt.Sprint(c.ZoneNames()); got != "[Rack_1 a b c]" {
		t.Errorf("the zones are %s", got)
	}
}

func TestBadZonesAreReportedWithTheirLines(t *testing.T) {
	const worker = "    - {name: w-1, address: 192.0.2.31, role: worker, zone: a, labels: {topology.kubernetes.io/zone: b}}\n"
	for want, text := range map[string][]byte{
		"f:15:7: spec.hosts[1].zone: missing, although spec.hosts[0].zone (line 12) is set": zoned(t, "", "a", "", "c", "a", "b"),
		"spec.hosts[4].zone: missing":                          zoned(t, "", "a", "b", "c", "a", ""),
		`spec.hosts[0].zone: "rack a" is not a valid zone`:     zoned(t, "", "rack a", "b", "c", "a", "b"),
		`spec.hosts[0].zone: "" is not a valid zone`:           zoned(t, "", `""`, "b", "c", "a", "b"),
		`spec.hosts[5].zone: "a" contradicts the label topolo`: zoned(t, worker, "a", "b", "c", "a", "b"),
	} {
		if _, _, err := Parse("f", text); err == nil || !strings.Contains(err.Error(), want) || strings.Count(err.Error(), "spec.hosts[") > 2 {
			t.Errorf("want only %s\ngot %v", want, err)
		}
	}
}
