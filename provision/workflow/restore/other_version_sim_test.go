package restore_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestRestoreTwoMinorsLater(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, from := scenario.BackedUpCluster(t, scenario.AtOlderVersion(c), dir)
	newer := scenario.WithEtcd37(t, c, dir, "3.6.18-0")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		scenario.MustUpgrade(t, w, c, dir)
		scenario.MustUpgrade(t, w, newer, dir)
		for _, again := range []bool{false, true} { // the second restore finds the binding
			if _, err := scenario.RestoreAll(t.Context(), w, newer, dir, restore.Options{From: from, Again: again}, nil, nil); err != nil {
				t.Fatal(err)
			}
			if w.API.Get("clusterrolebindings", "", kube.KubeletAccessBinding) == nil {
				t.Error("the API servers may not call the kubelets")
			}
		}
		if bad := w.Violations(); len(bad) > 0 {
			t.Error(strings.Join(bad, "; "))
		}
	})
}
