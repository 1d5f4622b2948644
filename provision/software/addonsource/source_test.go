package addonsource

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/download"
)

func loader(t *testing.T) Loader {
	return Loader{Kubernetes: "v1.37.3", Path: filepath.Clean, Downloads: download.New(download.Options{Cache: t.TempDir()})}
}

func names(lists ...[]*unstructured.Unstructured) string {
	var all []string
	for _, list := range lists {
		for _, o := range list {
			all = append(all, kube.ObjectName(o))
		}
		all = append(all, "|")
	}
	return strings.Join(all, " ")
}

func write(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestChart(t *testing.T) {
	values := write(t, map[string]string{"values.yaml": "image: theirs\r\ngreeting: from the file\r\n"}) + "/values.yaml"
	a := inventory.Addon{Name: "web", Namespace: "shop", Chart: "testdata/chart", ValuesFile: values, Values: map[string]any{"greeting": "no"}}
	s, err := loader(t).Load(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	const objects = "| CustomResourceDefinition shop/toys.example.com ConfigMap shop/settings Deployment shop/web Toy shop/ball | Job shop/greet |"
	for upgrade, want := range map[bool]string{false: "Service shop/web " + objects, true: objects} {
		r, err := s.Render(t.Context(), Target{APIs: []string{"policy/v1/PodDisruptionBudget"}, Upgrade: upgrade})
		if got := names(r.Before, r.Objects, r.After); err != nil || got != want {
			t.Fatalf("got %s, %v", got, err)
		}
		if data, _, _ := unstructured.NestedStringMap(r.Objects[1].Object, "data"); data["greeting"] != "no" || data["budgets"] != "true" {
			t.Errorf("the chart saw %v", data)
		}
	}
	bare, err := loader(t).Load(t.Context(), inventory.Addon{Name: "web", Namespace: "shop", Chart: "testdata/chart"})
	if err != nil || bare.Digest == s.Digest {
		t.Fatal("other values have the same digest", err)
	}
	if _, err := bare.Render(t.Context(), Target{}); !strings.Contains(fmt.Sprint(err), "set image") {
		t.Errorf("without a required value: %v", err)
	}
}

func TestManifests(t *testing.T) {
	const pod, namespace = "{apiVersion: v1, kind: Pod, metadata: {name: p}}", "apiVersion: v1\nkind: Namespace\nmetadata: {name: ns}\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, namespace) }))
	defer server.Close()
	for want, a := range map[string]inventory.Addon{
		"Namespace default/ns Pod default/p |": {Manifest: write(t, map[string]string{"a.YML": "---\n" + pod, "b.yaml": namespace, "README.md": "# no"})},
		"Namespace x/ns |":                     {Manifest: server.URL, Namespace: "x"},
		"sha256":                               {Manifest: server.URL, SHA256: strings.Repeat("0", 64)},
		"has no objects":                       {Manifest: write(t, nil)},
		"kustomization.yaml":                   {Manifest: write(t, map[string]string{"kustomization.yaml": ""})},
		"no such file":                         {Manifest: "gone.yaml"},
	} {
		a.Name = "addon"
		s, err := loader(t).Load(t.Context(), a)
		got := fmt.Sprint(err)
		if err == nil {
			r, _ := s.Render(t.Context(), Target{})
			got = names(r.Objects)
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
