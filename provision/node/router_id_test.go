package node

import "testing"

func TestParseRouterID(t *testing.T) {
	for config, want := range map[string]int{
		"": 0, "vrrp_instance a {\n    virtual_router_id 77\n    priority 100\n}": 77, "# virtual_router_id 5\n": 0, "virtual_router_id many\n": 0,
	} {
		if got := parseRouterID([]byte(config)); got != want {
			t.Errorf("%q has %d, want %d", config, got, want)
		}
	}
}
