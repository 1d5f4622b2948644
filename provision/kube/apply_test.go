package kube

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/flannel"
)

func TestDecode(t *testing.T) {
	rows := []struct {
		name, stream string
		want         int
		err          string
	}{
		{"nothing", "", 0, ""},
		{"empty documents are dropped", "---\n---\n# only a comment\n---\n", 0, ""},
		{"two documents", "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n---\napiVersion: v1\nkind: Namespace\nmetadata: {name: b}\n", 2, ""},
		{"JSON", `{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"a"}}`, 1, ""},
		{"a document without a name is counted by its place", "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n---\napiVersion: v1\nkind: Namespace\n", 0, "document 2: apiVersion, kind and metadata.name are needed"},
		{"no YAML", "apiVersion: v1\n\tkind: x\n", 0, "document 1: "},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			objects, err := Decode([]byte(row.stream))
			wantError(t, err, row.err)
			if len(objects) != row.want {
				t.Errorf("%d objects, wanted %d", len(objects), row.want)
			}
		})
	}
}

func TestApplyFlannelOnce(t *testing.T) {
	c := &inventory.Cluster{}
	c.Spec.Endpoint = inventory.Endpoint{Host: "198.51.100.100", Port: 6443}
	c.Spec.Network = inventory.Network{PodCIDR: "10.244.0.0/16", CNI: inventory.CNI{Plugin: inventory.CNIFlannel, Backend: inventory.CNIBackendVXLAN}}
	stream, err := flannel.Manifests(c)
	if err != nil {
		t.Fatal(err)
	}
	objects, err := Decode(stream)
	if err != nil {
		t.Fatal(err)
	}
	api, client := newAPI(t)
	if differ, err := client.Differ(t.Context(), objects); err != nil || !differ {
		t.Errorf("before: differ %t, %v", differ, err)
	}
	if names := api.Names("daemonsets"); len(names) > 0 {
		t.Errorf("a dry run made %q", names)
	}
	if n, err := client.Apply(t.Context(), objects); err != nil || n != len(objects) {
		t.Errorf("applied %d of %d, %v", n, len(objects), err)
	}
	if n, err := client.Apply(t.Context(), objects); err != nil || n != 0 {
		t.Errorf("a second time %d changed, %v", n, err)
	}
	if differ, err := client.Differ(t.Context(), objects); err != nil || differ {
		t.Errorf("after: differ %t, %v", differ, err)
	}
	_, name, _ := strings.Cut(api.Names("configmaps")[0], "/")
	o := api.Get("configmaps", "kube-flannel", name)
	o["data"] = map[string]any{"net-conf.json": "{}"}
	api.Set("configmaps", "kube-flannel", name, o)
	if differ, err := client.Differ(t.Context(), objects); err != nil || !differ {
		t.Errorf("after somebody's change: differ %t, %v", differ, err)
	}
}

func TestApplyOfAnUnknownKind(t *testing.T) {
	_, client := newAPI(t)
	objects, err := Decode([]byte("apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: a}\n"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = client.Apply(t.Context(), objects)
	wantError(t, err, "Thing a: ")
}
