package upgrade

import (
	"fmt"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestABatchOfWorkersHasOneZone(t *testing.T) {
	for zones, want := range map[string]string{"-----": "[[0 1] [2 3] [4]]", "ababa": "[[0 2] [1 3] [4]]", "abc": "[[0] [1] [2]]", "": "[]"} {
		var workers []inventory.Host
		for i, zone := range zones {
			workers = append(workers, inventory.Host{Name: fmt.Sprint(i), Zone: string(zone)})
		}
		var got [][]string
		for _, batch := range batchesByZone(workers, 2) {
			got = append(got, inventory.HostNames(batch))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %v, want %s", zones, got, want)
		}
	}
}
