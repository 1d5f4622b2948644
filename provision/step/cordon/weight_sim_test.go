package cordon_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// fill adds 1,000 namespaces with ten pods each. 110 of all those run on each worker, and the others stay Pending.
func (c cluster) fill() {
	c.API.PageSize, c.API.TokensExpire = 0, false
	type object = kubeapi.Object
	owner := []object{{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "app", "uid": "app", "controller": true}}
	running := object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": "True"}}}
	for i := range 1000 {
		namespace := fmt.Sprint("team-", i)
		c.API.Set("namespaces", "", namespace, object{})
		c.API.Set("configmaps", namespace, "kube-root-ca.crt", object{"data": object{"ca.crt": "the CA"}})
		for j := range 10 {
			pod := object{"status": object{"phase": "Pending"}}
			if i < 220 && j == 0 {
				pod = object{"metadata": object{"ownerReferences": owner}, "spec": object{"nodeName": fmt.Sprint("w-", 1+i%2)}, "status": running}
			}
			c.API.Set("pods", namespace, fmt.Sprint("app-", j), pod)
		}
	}
}

// traffic has a line for each resource that was listed since the last call.
func (c cluster) traffic() string {
	var lines strings.Builder
	all := c.API.TakeTraffic()
	for _, resource := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&lines, "%s: %+v\n", resource, all[resource])
	}
	return lines.String()
}

func TestStatusAndAnIdleApplyListNothingOfTheTenants(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		c.API.PageSize, c.API.TokensExpire = 0, false
		read := func() string {
			c.API.TakeTraffic()
			scenario.Warnings(c.t.Context(), c.World, c.inventory)
			scenario.MustApply(c.t, c.World, c.inventory, c.dir)
			return c.traffic()
		}
		empty := read()
		c.fill()
		if full := read(); full != empty || !strings.Contains(empty, "pods") {
			c.t.Errorf("an empty cluster:\n%sa full one:\n%s", empty, full)
		}
	})
}

// The bounds allow a few more polls, but not for a list of each namespace, or for another list of all pods.
func TestWhatTheVerbsFetchFromAFullCluster(t *testing.T) {
	for verb, row := range map[string]struct {
		workflow func(cluster) session.Workflow
		most     kubeapi.Traffic
	}{
		"shutdown": {func(c cluster) session.Workflow {
			return reboot.Shutdown(reboot.ShutdownOptions{Backup: scenario.BackupsIn(c.World)})
		}, kubeapi.Traffic{Requests: 15, Objects: 700}},
		"certs rotate-ca":                  {func(cluster) session.Workflow { return rotate.Workflow(rotate.Options{}) }, kubeapi.Traffic{Requests: 55, Objects: 11500}},
		"certs rotate-service-account-key": {func(cluster) session.Workflow { return rotate.ServiceAccountKey(rotate.KeyOptions{}) }, kubeapi.Traffic{Requests: 15, Objects: 700}},
	} {
		t.Run(verb, func(t *testing.T) {
			onCluster(t, false, func(c cluster) {
				c.fill()
				c.MayLoseQuorum = true
				c.API.TakeTraffic()
				c.mustRun(row.workflow(c), nil)
				var sum kubeapi.Traffic
				all := c.API.TakeTraffic()
				for _, one := range all {
					sum = kubeapi.Traffic{Requests: sum.Requests + one.Requests, Objects: sum.Objects + one.Objects}
				}
				if sum.Requests > row.most.Requests || sum.Objects > row.most.Objects {
					c.t.Errorf("it has listed %+v, want at most %+v: %+v", sum, row.most, all)
				}
			})
		})
	}
}
