package templates

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

// keepalived binds its sockets to "interface", so that must be where the peers' addresses are.
func TestAdvertsUseTheInternalLink(t *testing.T) {
	c := clusters.Prod()
	f, err := KeepalivedFile(c, c.Balancers()[0], Balancer{Interface: "eth1", Link: "eth0"})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"\n    interface eth0\n", "/32 dev eth1\n", "track_interface {\n        eth1\n"} {
		if !strings.Contains(string(f.Content), want) {
			t.Errorf("%q is missing in:\n%s", want, f.Content)
		}
	}
}
