package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup/stored"
)

// oneVersion is an etcd whose Workloads all begin with one value.
type oneVersion string

func (oneVersion) Keys(_ context.Context, directory string) ([]string, error) {
	return slices.DeleteFunc([]string{"/registry/workloads/shop/a"}, func(key string) bool { return !strings.HasPrefix(key, directory) }), nil
}

func (v oneVersion) KeysWithOtherValues(ctx context.Context, directory, prefix string) ([]string, error) {
	if strings.HasPrefix(string(v), prefix) {
		return nil, nil
	}
	return v.Keys(ctx, directory)
}

func TestObjectsInADroppedVersionStopAnUpgrade(t *testing.T) {
	const alpha2 = oneVersion("k8s\x00\n&\n\x1ascheduling.k8s.io/v1alpha2\x12\x08Workload\x12")
	for _, row := range []struct {
		from, to int
		want     string
	}{
		{36, 37, "etcd holds 1 of the workloads as scheduling.k8s.io/v1alpha2, which Kubernetes 1.37 cannot read"},
		{35, 37, "/registry/workloads/shop/a"},
		{35, 36, "<nil>"},
		{37, 37, "<nil>"},
	} {
		if err := refuseDropped(t.Context(), alpha2, "/registry", stored.DroppedBetween(row.from, row.to)); !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("from 1.%d to 1.%d: %v", row.from, row.to, err)
		}
	}
}
