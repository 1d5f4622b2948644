package upgrade

import "testing"

func TestMayNeedEtcdStep(t *testing.T) {
	for _, row := range []struct {
		is, target   string
		inStep, want bool
	}{
		{"3.6.8-0", "3.7.3-0", false, true},
		{"3.6.12-0", "3.7.3-0", true, true},
		{"3.6.12-0", "3.7.3-0", false, false},
		{"3.6.5-0", "3.6.8-0", false, false},
		{"3.7.3-0", "3.7.3-0", false, false},
	} {
		nodes := map[string]nodeUpgradeState{"w-1": {}, "cp-1": {manifests: map[string]string{"etcd": row.is}, inEtcdStep: row.inStep}}
		if got := mayNeedEtcdStep(nodes, row.target); got != row.want {
			t.Errorf("%+v: got %t", row, got)
		}
	}
}
