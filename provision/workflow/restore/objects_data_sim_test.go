package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func parsedObject(t *testing.T, text string) objects.Object {
	var o unstructured.Unstructured
	if err := yaml.Unmarshal([]byte(text), &o); err != nil {
		t.Fatal(err)
	}
	resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
	return objects.Object{Unstructured: &o, Resource: resource}
}

func TestObjectsAndTheirData(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	claim := func(volume string) string {
		return "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-web-1, namespace: default}, spec: {volumeName: '" + volume + "'}}"
	}
	volume := func(name string) string {
		return "{apiVersion: v1, kind: PersistentVolume, metadata: {name: " + name + "}, status: {phase: Released}, " +
			"spec: {persistentVolumeReclaimPolicy: Retain, claimRef: {namespace: default, name: data-web-1, uid: u}}}"
	}
	set := func(replicas int) string {
		return fmt.Sprintf("{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: web, namespace: default}, spec: {replicas: %d, "+
			"persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}, volumeClaimTemplates: [{metadata: {name: data}}]}}", replicas)
	}
	for name, row := range map[string]struct {
		cluster  []string
		options  restore.ObjectOptions
		says     string
		restored bool
		freed    string
	}{
		"the claim still has its volume":   {[]string{claim("old")}, restore.ObjectOptions{}, "<nil>", true, ""},
		"it was made again":                {[]string{claim("new"), volume("old")}, restore.ObjectOptions{}, "kubectl -n default delete pvc data-web-1", false, ""},
		"and has no volume yet":            {[]string{claim(""), volume("old")}, restore.ObjectOptions{}, "it has no volume yet, but the backup's data is on old", false, ""},
		"a flag goes on, and says so":      {[]string{claim("new")}, restore.ObjectOptions{KeepNewClaims: true}, "kept PersistentVolumeClaim default/data-web-1, which was made again", true, ""},
		"deleted, it gets the old volume":  {[]string{volume("new"), volume("old")}, restore.ObjectOptions{}, "<nil>", true, "old"},
		"overwriting would delete a claim": {[]string{claim("old"), set(2)}, restore.ObjectOptions{Overwrite: true}, "data-web-1 is deleted, because StatefulSet default/web is scaled down", false, ""},
		"a flag allows that":               {[]string{claim("old"), set(2)}, restore.ObjectOptions{Overwrite: true, DeleteData: true}, "<nil>", true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w, o := start.World(t, c), row.options
				for _, text := range row.cluster {
					live := parsedObject(t, text)
					w.API.Set(live.Resource.Resource, live.GetNamespace(), live.GetName(), live.Object)
				}
				for _, text := range []string{claim("old"), set(1)} {
					stored := parsedObject(t, text)
					o.Backup, o.Set.Objects = "b", append(o.Set.Objects, objects.Manifest(stored.Resource, stored.Unstructured))
				}
				_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(o), nil)
				restored, freed := strings.Contains(fmt.Sprint(w.API.Get("statefulsets", "default", "web")), objects.RestoredFrom), ""
				for _, name := range w.API.Names("persistentvolumes") {
					if _, bound, _ := unstructured.NestedString(w.API.Get("persistentvolumes", "", name[1:]), "spec", "claimRef", "uid"); !bound {
						freed += name[1:]
					}
				}
				if !strings.Contains(fmt.Sprint(said, err), row.says) || restored != row.restored || restored != (err == nil) || freed != row.freed {
					t.Errorf("restored: %t, freed %q, said %q, %v", restored, freed, said, err)
				}
			})
		})
	}
}
