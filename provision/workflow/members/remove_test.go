package members

import (
	"errors"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestRemoveOfTheLastMaster(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	one := inventory.WithoutHost(inventory.WithoutHost(c, "cp-2"), "cp-3")
	var conflict *failure.ConflictError
	if _, err := FindRemovable(one, "cp-1"); !errors.As(err, &conflict) || !strings.Contains(err.Error(), "last master") {
		t.Errorf("error %v", err)
	}
}

func TestRequireFaultTolerance(t *testing.T) {
	t.Parallel()
	rows := []struct {
		says           string
		before, after  int
		force, refused bool
	}{
		{"5 of 5 become 4: one can be lost still", 2, 1, false, false},
		{"4 become 3", 1, 1, false, false},
		{"3 become 2: none can be lost any more", 1, 0, false, true},
		{"3 become 2, and that is accepted", 1, 0, true, false},
		{"2 become 1: none could be lost before", 0, 0, false, false},
	}
	for _, row := range rows {
		d := quorum.Decision{Before: quorum.Numbers{CanLose: row.before}, After: quorum.Numbers{CanLose: row.after}}
		if err := requireFaultTolerance(quorum.Verdict{}, d, row.force); (err != nil) != row.refused {
			t.Errorf("%s: %v", row.says, err)
		}
	}
}
