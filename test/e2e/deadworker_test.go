//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill"
)

const spareWorker = "w-2"

// statefulOnTheSpare prefers the spare worker, and may leave it.
const statefulOnTheSpare = `{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "single"}, "spec": {
	"selector": {"matchLabels": {"app": "single"}}, "template": {"metadata": {"labels": {"app": "single"}}, "spec": {
		"containers": [{"name": "serve", "image": "` + echoImage + `"}],
		"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": {
			"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["` + spareWorker + `"]}]}}]}}}}}}`

// deadWorker drills the loss of a worker. It then powers the spare one off twice: for a maintenance, and for good.
func deadWorker(t *testing.T) {
	borrowSpares(t, spareWorker) // if it booted again, its kubelet would register its Node
	path := writeInventory(t, append(slices.Clone(baseHosts), spareWorker), nil)
	ha(t, "apply", path).want(t, 0)
	awaitFaultless(t, path, 3*time.Minute)
	if s := played(t, runDrill(t, "--scenario", "worker", path)).Scenarios[0]; s.Verdict == drill.Pass {
		seen := s.Workload.Worker
		t.Logf("out of the Service after %s; the Deployment ran after %s, the StatefulSet after %s", seen.LeftService, seen.Deployment, seen.StatefulSet)
	}

	loseWithItsPod(t)
	ha(t, "maintenance", "begin", "--off", "--yes", path, spareWorker).want(t, 0)
	awaitSingleOn(t, "w-1", 30*time.Second)
	if err := theLab.PowerOn(t.Context(), spareWorker); err != nil {
		t.Fatal(err)
	}
	if err := theLab.AwaitLogin(t.Context(), spareWorker, time.Minute); err != nil {
		t.Fatal(err)
	}
	ha(t, "maintenance", "end", "--yes", path, spareWorker).want(t, 0)
	awaitFaultless(t, path, 2*time.Minute)
	kubectl(t, "delete", "statefulset", "single", "--cascade=foreground")

	loseWithItsPod(t)
	<-time.After(3 * time.Minute)
	r := ha(t, "remove", "--dead", "--confirm", spareWorker, path, spareWorker)
	r.want(t, 0)
	if r.took > time.Minute {
		t.Errorf("remove --dead took %s for a worker that had been dead for three minutes", r.took)
	}
	awaitSingleOn(t, "w-1", 15*time.Second)
	kubectl(t, "delete", "statefulset", "single")
	ha(t, "apply", writeInventory(t, nil, nil)).want(t, 0)
}

func loseWithItsPod(t *testing.T) {
	t.Helper()
	create := `printf %s "$0" | kubectl --kubeconfig /etc/kubernetes/admin.conf create -f -`
	if _, err := theLab.Exec(t.Context(), masters[0], "sh", "-c", create, statefulOnTheSpare); err != nil {
		t.Fatal(err)
	}
	awaitSingleOn(t, spareWorker, time.Minute)
	if err := theLab.PowerOff(t.Context(), spareWorker); err != nil {
		t.Fatal(err)
	}
}

func awaitSingleOn(t *testing.T, node string, limit time.Duration) {
	t.Helper()
	const where = `jsonpath={.items[*].spec.nodeName} {.items[*].status.conditions[?(@.type=="Ready")].status}`
	for began := time.Now(); ; <-time.After(time.Second) {
		seen := strings.TrimSpace(kubectl(t, "get", "pods", "--selector=app=single", "-o", where))
		if seen == node+" True" {
			return
		}
		if time.Since(began) > limit {
			t.Fatalf("after %s the StatefulSet's pod is %q, want it ready on %s", limit, seen, node)
		}
	}
}
