package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestClaimsWhoseDataIsGoneAreNamed(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	volume := func(name, policy, claim string) string {
		return fmt.Sprintf("{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, status: {phase: Released}, "+
			"spec: {persistentVolumeReclaimPolicy: %s, claimRef: {namespace: default, name: %s, uid: u}}}", name, policy, claim)
	}
	want := map[string]string{"retained": "", "restored": "", "deleted": "was deleted", "doomed": "is not set to Retain", "taken": "now belongs to the claim default/x"}
	fakeclock.Run(t, func(t *testing.T) {
		w, o := start.World(t, c), restore.ObjectOptions{Backup: "b"}
		for _, text := range []string{volume("retained", "Retain", "retained"), volume("doomed", "Delete", "doomed"), volume("taken", "Retain", "x")} {
			live := parsedObject(t, text)
			w.API.Set(live.Resource.Resource, "", live.GetName(), live.Object)
		}
		backup := []string{volume("restored", "Retain", "restored")}
		for name := range want {
			backup = append(backup, fmt.Sprintf("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s, namespace: default}, spec: {volumeName: %[1]s}}", name))
		}
		for _, text := range backup {
			stored := parsedObject(t, text)
			o.Set.Objects = append(o.Set.Objects, objects.Manifest(stored.Resource, stored.Unstructured))
		}
		_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(o), nil)
		for name, why := range want {
			warning := fmt.Sprintf("default/%s comes back WITHOUT ITS DATA: its volume %[1]s %s", name, why)
			if err != nil || strings.Contains(fmt.Sprint(said), warning) != (why != "") {
				t.Errorf("%s: said %q, %v", name, said, err)
			}
		}
	})
}

// Objects of one kind are written side by side, but none before all of the earlier kinds.
func TestManyObjectsKeepTheOrderOfTheirKinds(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, rejects := range map[string]bool{"all are written": false, "no workload starts without its settings": true} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w, o := start.World(t, c), restore.ObjectOptions{Backup: "b"}
				o.Set.Objects = append(o.Set.Objects, parsedObject(t, "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"))
				for _, kind := range []string{"apiVersion: v1, kind: ConfigMap", "apiVersion: apps/v1, kind: StatefulSet"} {
					for i := range 100 {
						o.Set.Objects = append(o.Set.Objects, parsedObject(t, fmt.Sprintf("{%s, metadata: {name: a%d, namespace: shop}}", kind, i)))
					}
				}
				want := 100
				if rejects {
					w.API.Fail("POST configmaps", 403)
					want = 0
				}
				_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(o), nil)
				made := 1 + want + strings.Count(fmt.Sprint(w.API.Names("configmaps")), "shop/")
				if named := strings.Count(fmt.Sprint(said), "created "); named != made {
					t.Errorf("the run names %d of %d objects", named, made)
				}
				if got := strings.Count(fmt.Sprint(w.API.Names("statefulsets")), "shop/"); got != want || (err != nil) != rejects {
					t.Errorf("%d workloads, %v", got, err)
				}
			})
		})
	}
}
