package kube

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestADeletedNodeLeavesItsStorage(t *testing.T) {
	api, c := newAPI(t)
	setNode(api, "w-1", "", nil)
	ownedBy := func(node string) metav1.ObjectMeta {
		return metav1.ObjectMeta{OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node, UID: "u"}}}
	}
	api.Set("persistentvolumes", "", "disk-1", corev1.PersistentVolume{ObjectMeta: ownedBy("w-1")})
	api.Set("persistentvolumes", "", "disk-2", corev1.PersistentVolume{ObjectMeta: ownedBy("w-2")})
	api.Set("persistentvolumeclaims", "default", "data", corev1.PersistentVolumeClaim{ObjectMeta: ownedBy("w-1")})
	if err := c.DeleteNode(t.Context(), "w-1"); err != nil {
		t.Fatal(err)
	}
	owners := func(resource, namespace, name string) int {
		return len((&unstructured.Unstructured{Object: api.Get(resource, namespace, name)}).GetOwnerReferences())
	}
	if got := fmt.Sprint(owners("persistentvolumes", "", "disk-1"), owners("persistentvolumeclaims", "default", "data"), owners("persistentvolumes", "", "disk-2")); got != "0 0 1" {
		t.Errorf("the Node's volume, its claim and another Node's volume have %s owners", got)
	}
}

func TestALeftoverNamespaceWithAClaimStays(t *testing.T) {
	api, c := newAPI(t)
	api.Set("namespaces", "", "ha-install-drill", corev1.Namespace{})
	api.Set("persistentvolumeclaims", "ha-install-drill", "data", corev1.PersistentVolumeClaim{})
	if _, err := c.CreateTempNamespace(t.Context(), "ha-install-drill"); err != nil || api.Get("persistentvolumeclaims", "ha-install-drill", "data") == nil {
		t.Errorf("the claim is gone, or %v", err)
	}
}

func TestAListGivesItsItems(t *testing.T) {
	const a, b = "{apiVersion: v1, kind: Secret, metadata: {name: a}}", "{apiVersion: v1, kind: Pod, metadata: {name: b}}"
	for text, want := range map[string]string{
		"{apiVersion: v1, kind: List, metadata: {resourceVersion: ''}, items: [" + a + ", " + b + "]}": "Secret a, Pod b",
		"{kind: List, items: [{kind: List, items: [" + a + "]}]}\n---\n" + b:                           "Secret a, Pod b",
		"{apiVersion: v1, kind: PodList, items: [{metadata: {name: b}}]}":                              "Pod b",
		"{apiVersion: v1, kind: List, items: []}":                                                      "",
		"{apiVersion: example.com/v1, kind: AllowList, metadata: {name: c}, items: [x]}":               "AllowList c",
		"{apiVersion: v1, kind: List, items: 3}":                                                       "document 1: items is not a list",
		b + "\n---\n{apiVersion: v1, kind: List, items: [" + a + ", text]}":                            "document 2: item 2: apiVersion, kind and metadata.name are needed",
	} {
		objects, _, err := DecodeFile([]byte("---\n" + text))
		var got []string
		for _, o := range objects {
			got = append(got, ObjectName(o))
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s:\n got %q\nwant %s", text, got, want)
		}
	}
}

func TestAnExportedObjectCanBeAppliedElsewhere(t *testing.T) {
	objects, _, err := DecodeFile([]byte(`apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, uid: u1, resourceVersion: "7", managedFields: [{manager: kubectl}], ownerReferences: [{kind: Database, name: d, uid: u2}]}
status: {phase: Bound}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(objects[0].Object); got != "map[apiVersion:v1 kind:PersistentVolumeClaim metadata:map[name:data]]" {
		t.Error(got)
	}
}
