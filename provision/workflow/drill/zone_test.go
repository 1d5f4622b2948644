package drill

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestEachHostOfAZoneFailsInItsWay(t *testing.T) {
	outside := HostNetwork{VIP: "vip", SSHPort: 22, Masters: []string{"cp-2"}, Others: []string{"cp-2", "w-2"}}
	dedicated := clusters.Prod()
	for _, row := range []struct {
		cluster    *inventory.Cluster
		host, want string
	}{
		{dedicated, "w-1", "partition 22 cp-2 w-2 vip"},
		{dedicated, "cp-1", "partition 22 cp-2 w-2 vip"},
		{dedicated, "lb-1", "balancer vip"},
		{clusters.BalancedOnMasters(dedicated), "cp-1", "master vip 22 cp-2 w-2"},
	} {
		if got := strings.Join(Zone("a").argumentsFor(row.cluster, clusters.Host(row.cluster, row.host), outside), " "); got != row.want {
			t.Errorf("%s: %s, want %s", row.host, got, row.want)
		}
	}
}
