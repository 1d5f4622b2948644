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
		waiting := func(jobs time.Duration) session.Workflow {
			return reboot.Workflow(reboot.Options{Hosts: []string{"w-1"}, Timeout: reboot.DefaultTimeout, Workloads: cordon.Patience{Jobs: jobs}})
		}
		_, err := c.run(waiting(time.Minute), nil)
		if c.wantError(err, "Jobs still run after 1m0s: batch/report"); c.API.Get("pods", "batch", "report-1") == nil || c.Host("w-1").Boots() > 0 {
			c.t.Error("the Job was not spared")
		}
		if said := c.mustRun(waiting(0), nil); !strings.Contains(said, "warning: Job batch/report has no retry left") || c.API.Get("pods", "batch", "report-1") != nil {
			c.t.Errorf("without the flag, want a warning and an eviction: %s", said)
		}
	})
}
