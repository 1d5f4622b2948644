package cordon_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

func TestAJobWithoutRetriesMayFinishFirst(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		c.API.Set("jobs", "batch", "report", kubeapi.Object{"spec": kubeapi.Object{"backoffLimit": 0}})
		c.API.Set("pods", "batch", "report-1", kubeapi.Object{
			"metadata": kubeapi.Object{"ownerReferences": []any{kubeapi.Object{"apiVersion": "batch/v1", "kind": "Job", "name": "report", "controller": true}}},
			"spec":     kubeapi.Object{"nodeName": "w-1", "restartPolicy": "Never"}, "status": kubeapi.Object{"phase": "Running"},
		})
		waiting := func(p cordon.Patience) session.Workflow {
			return reboot.Workflow(reboot.Options{Hosts: []string{"w-1"}, Timeout: reboot.DefaultTimeout, Workloads: p})
		}
		for after, p := range map[string]cordon.Patience{"1m0s": {Jobs: time.Minute}, "10m0s": {}} {
			_, err := c.run(waiting(p), nil)
			c.wantError(err, "Jobs still run after "+after+": batch/report")
			if c.API.Get("pods", "batch", "report-1") == nil || c.Host("w-1").Boots() > 0 {
				c.t.Error("the Job was not spared")
			}
		}
		if said := c.mustRun(waiting(cordon.Patience{Ignore: true}), nil); !strings.Contains(said, "warning: Job batch/report has no retry left") || c.API.Get("pods", "batch", "report-1") != nil {
			c.t.Errorf("with --ignore-workloads, want a warning and an eviction: %s", said)
		}
	})
}
