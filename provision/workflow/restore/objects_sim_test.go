package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// shop is a namespace with a Secret that a ConfigMap owns.
func shop(t *testing.T) (set objects.Set) {
	for _, text := range []string{
		"{apiVersion: v1, kind: Namespace, metadata: {name: shop}}",
		"{apiVersion: v1, kind: Secret, data: {password: c2VjcmV0}, metadata: {name: login, namespace: shop, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: prices, uid: old}]}}",
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: prices, namespace: shop}, data: {tea: old}}",
	} {
		var o unstructured.Unstructured
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatal(err)
		}
		k := objects.Kind{}
		k.Version, k.Kind, k.Name, k.Namespaced = "v1", o.GetKind(), strings.ToLower(o.GetKind())+"s", o.GetNamespace() != ""
		set.Objects, set.Kinds = append(set.Objects, objects.Manifest(k.Resource(), &o)), append(set.Kinds, k)
	}
	return set
}

func TestObjectsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	scenario.Maintaining("restore objects", c, start, restore.Objects(restore.ObjectOptions{Set: shop(t), Backup: "b"}), func(w *sim.World) string {
		secret, owner := unstructured.Unstructured{Object: w.API.Get("secrets", "shop", "login")}, unstructured.Unstructured{Object: w.API.Get("configmaps", "shop", "prices")}
		if refs := secret.GetOwnerReferences(); len(refs) != 1 || refs[0].UID != owner.GetUID() {
			return fmt.Sprint("the Secret is ", secret.Object)
		}
		return ""
	}).Everywhere(t)
}

func TestObjectsThatExist(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, row := range map[string]struct {
		metadata   string
		overwrite  bool
		tea, tells string
	}{
		"one that differs is kept":     {"{}", false, "new", "kept ConfigMap shop/prices, which differs"},
		"--overwrite replaces it":      {"{}", true, "old", ""},
		"one in deletion stops it all": {"{deletionTimestamp: '2000-01-01T00:00:00Z'}", true, "new", "is still being deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				var live map[string]any
				if err := yaml.Unmarshal([]byte("{data: {tea: new}, metadata: "+row.metadata+"}"), &live); err != nil {
					t.Fatal(err)
				}
				w.API.Set("namespaces", "", "shop", map[string]any{})
				w.API.Set("configmaps", "shop", "prices", live)
				_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(restore.ObjectOptions{Set: shop(t), Backup: "b", Overwrite: row.overwrite}), nil)
				tea, _, _ := unstructured.NestedString(w.API.Get("configmaps", "shop", "prices"), "data", "tea")
				if restored := w.API.Get("secrets", "shop", "login") != nil; tea != row.tea || !strings.Contains(fmt.Sprint(said, err), row.tells) || restored != (err == nil) {
					t.Errorf("tea is %s, the Secret is back: %t, said %q, %v", tea, restored, said, err)
				}
			})
		})
	}
}

func TestObjectsNeedOneAPIServer(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, happens := range map[string]func(*testing.T, *sim.World){
		"the first master and a worker are off": func(_ *testing.T, w *sim.World) { scenario.Destroy(w, []string{"cp-1", "w-1"}) },
		"a master has a read-only disk":         func(_ *testing.T, w *sim.World) { w.Host("cp-2").ReadOnly = true },
		"a master is bare":                      func(_ *testing.T, w *sim.World) { scenario.Destroy(w, []string{"cp-1"}); w.Wipe(c, "cp-1") },
		"after a recovery without two masters": func(t *testing.T, w *sim.World) {
			lost := []string{"cp-2", "cp-3"}
			w.MayLoseQuorum = true
			scenario.Destroy(w, lost)
			if _, _, err := scenario.RunWorkflow(t.Context(), w, c, recovery.Workflow(recovery.Options{Lost: lost, Backup: scenario.BackupsIn(w)}), nil); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				happens(t, w)
				_, _, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(restore.ObjectOptions{Set: shop(t), Backup: "b"}), nil)
				if w.API.Get("secrets", "shop", "login") == nil || err != nil && !w.Host("cp-2").ReadOnly {
					t.Errorf("the Secret is not back, or the run has failed: %v", err)
				}
			})
		})
	}
}
