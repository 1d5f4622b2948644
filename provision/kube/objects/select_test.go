package objects

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/helper/golden"
)

// stored serves testdata/stored.yaml.
type stored struct {
	kinds []Kind
	items map[schema.GroupVersionResource][]unstructured.Unstructured
}

func load(t *testing.T) stored {
	data, err := os.ReadFile("testdata/stored.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s := stored{items: map[schema.GroupVersionResource][]unstructured.Unstructured{}}
	for document := range strings.SplitSeq(string(data), "---\n") {
		var o unstructured.Unstructured
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatal(err)
		}
		gvk := o.GroupVersionKind()
		k := Kind{Custom: gvk.Group == "example.com", APIResource: metav1.APIResource{
			Group: gvk.Group, Version: gvk.Version, Kind: gvk.Kind, Name: strings.ToLower(gvk.Kind) + "s", Namespaced: o.GetNamespace() != "",
			ShortNames: map[string][]string{"Deployment": {"deploy"}}[gvk.Kind],
		}}
		if s.items[k.Resource()] == nil {
			s.kinds = append(s.kinds, k)
		}
		s.items[k.Resource()] = append(s.items[k.Resource()], o)
	}
	return s
}

func (s stored) Kinds() []Kind { return s.kinds }

func (s stored) List(_ context.Context, resource schema.GroupVersionResource, namespace string) ([]unstructured.Unstructured, error) {
	return slices.DeleteFunc(slices.Clone(s.items[resource]), func(o unstructured.Unstructured) bool { return namespace != "" && o.GetNamespace() != namespace }), nil
}

func TestManifestsOfANamespace(t *testing.T) {
	set, err := Select(t.Context(), load(t), Selection{Namespaces: []string{"shop"}})
	if err != nil {
		t.Fatal(err)
	}
	text, err := set.YAML()
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "shop.yaml", append([]byte("# "+strings.Join(set.Notes, "\n# ")+"\n"), text...))
}

func TestSelection(t *testing.T) {
	for _, row := range []struct{ namespace, names, want string }{
		{"shop", "deploy/web", "(Namespace shop), Deployment shop/web"},
		{"shop", "Deployments.apps deployment/web", "(Namespace shop), Deployment shop/web"},
		{"shop", "job/migrate", "(Namespace shop), Job shop/migrate"},
		{"shop", "database", "(CustomResourceDefinition databases.example.com), (Namespace shop), Database shop/orders"},
		{"shop", "persistentvolumeclaim/kept", "(Namespace shop), (PersistentVolume kept), PersistentVolumeClaim shop/kept"},
		{"", "configmap/prices", "(Namespace other), (Namespace shop), ConfigMap other/prices, ConfigMap shop/prices"},
		{"", "persistentvolume/gone", "PersistentVolume gone"},
		{"shpo", "", `the backup has no namespace "shpo"; it has shop, other`},
		{"shop", "deploy/api", "the backup has no deploy/api in shop"},
		{"shop", "web", `the backup knows no kind "web"; write KIND or KIND/NAME, such as deployment/web`},
	} {
		set, err := Select(t.Context(), load(t), Selection{Namespaces: strings.Fields(row.namespace), Names: strings.Fields(row.names)})
		var got []string
		for _, o := range set.Objects {
			got = append(got, map[bool]string{true: "(" + o.String() + ")", false: o.String()}[o.Needed])
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if text := strings.Join(got, ", "); text != row.want {
			t.Errorf("%q in %q:\n got %s\nwant %s", row.names, row.namespace, text, row.want)
		}
	}
}
