package preflight

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
)

func TestASmallMasterOfALargeClusterIsWarnedOf(t *testing.T) {
	for _, c := range []struct {
		nodes, cores          int
		mb                    int64
		wantCores, wantMemory Severity
	}{
		{10, 2, 1800, OK, OK},
		{10, 1, 1000, Error, Error},
		{11, 2, 3900, OK, Warning},
		{11, 2, 7700, OK, OK}, // sold as 8 GB
		{50, 2, 7700, OK, OK},
		{51, 2, 7700, Warning, Warning},
		{200, 8, 31000, OK, OK},
		{501, 8, 31000, Warning, Warning},
	} {
		cluster := &inventory.Cluster{}
		for range c.nodes {
			cluster.Spec.Hosts = append(cluster.Spec.Hosts, inventory.Host{Role: inventory.RoleWorker})
		}
		cluster.Spec.Hosts = append(cluster.Spec.Hosts, inventory.Host{Role: inventory.RoleLoadBalancer}) // not a node
		s := checkedHost{cluster: cluster, facts: hostfacts.Facts{Cores: c.cores, MemoryMB: c.mb}}
		if cores, memory := decideCores(s)[0], decideMemory(s)[0]; cores.Severity != c.wantCores || memory.Severity != c.wantMemory {
			t.Errorf("%+v: cores %+v, memory %+v", c, cores, memory)
		}
	}
}

func TestTheManualStatesTheSizesOfMasters(t *testing.T) {
	page, err := os.ReadFile("../../../cmd/docs/requirements.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, size := range masterSizes {
		nodes, warning := fmt.Sprint("more than ", size.above), "-"
		if i+1 < len(masterSizes) {
			nodes = fmt.Sprint("up to ", masterSizes[i+1].above)
		}
		if cores, memory := size.least(); cores > 0 {
			warning = fmt.Sprintf("%d cores or %d GB", cores, memory)
		}
		if row := fmt.Sprintf("| %s | %d | %d GB | %s |", nodes, size.cores, size.memoryGB, warning); !strings.Contains(string(page), row) {
			t.Errorf("requirements.md lacks: %s", row)
		}
	}
}
