package dependents

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/kube/paging"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

var kinds = map[string]string{
	"pvc": "v1 PersistentVolumeClaim", "pv": "v1 PersistentVolume", "secret": "v1 Secret", "cm": "v1 ConfigMap", "pod": "v1 Pod", "ns": "v1 Namespace",
	"sts": "apps/v1 StatefulSet", "sc": "storage.k8s.io/v1 StorageClass", "crd": "apiextensions.k8s.io/v1 CustomResourceDefinition",
	"db": "example.com/v1 Database", "tenant": "example.com/v1 Tenant",
}

// object reads "KIND/NAME [OWNER...] [{YAML}]". The first word is also its UID.
func object(t *testing.T, text string) objects.Object {
	head, body, _ := strings.Cut(text, "{")
	o := &unstructured.Unstructured{Object: map[string]any{}}
	if body != "" {
		if err := yaml.Unmarshal([]byte("{"+body), &o.Object); err != nil {
			t.Fatal(text, err)
		}
	}
	words := strings.Fields(head)
	short, name, _ := strings.Cut(words[0], "/")
	o.Object["apiVersion"], o.Object["kind"], _ = strings.Cut(kinds[short], " ")
	o.SetName(name)
	o.SetUID(types.UID(words[0]))
	if o.GetNamespace() == "" && !slices.Contains([]string{"pv", "ns", "sc", "crd", "tenant"}, short) {
		o.SetNamespace("shop")
	}
	for _, owner := range words[1:] {
		short, name, _ := strings.Cut(owner, "/")
		o.SetOwnerReferences(append(o.GetOwnerReferences(), metav1.OwnerReference{Kind: strings.Fields(kinds[short])[1], Name: name, UID: types.UID(owner), Controller: new(true)}))
	}
	resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
	return objects.Object{Unstructured: o, Resource: resource}
}

func graphOf(t *testing.T, texts []string) *Graph {
	var all []objects.Object
	for _, text := range texts {
		all = append(all, object(t, text))
	}
	return newGraph(all)
}

// short lists the losses, with "!" for data.
func short(losses []Loss) string {
	var all []string
	for _, l := range losses {
		all = append(all, string(l.GetUID())+map[bool]string{true: "!"}[l.Data])
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

const (
	templates  = "volumeClaimTemplates: [{metadata: {name: data}}]"
	erased     = "pv/disk {spec: {persistentVolumeReclaimPolicy: Delete, claimRef: {uid: pvc/data, namespace: shop}}}"
	retained   = "pv/disk {spec: {persistentVolumeReclaimPolicy: Retain, claimRef: {uid: pvc/data, namespace: shop}}}"
	whenScaled = retention + ": {whenScaled: Delete}"
)

func TestDeleting(t *testing.T) {
	for name, row := range map[string]struct {
		cluster []string // the first is deleted
		want    string
	}{
		"a claim goes with its owner, and its volume with it":   {[]string{"db/a", "pvc/data db/a", erased}, "pv/disk! pvc/data!"},
		"a retained volume stays":                               {[]string{"db/a", "pvc/data db/a", retained}, "pvc/data!"},
		"owners are followed through any kind":                  {[]string{"cm/z", "cm/y cm/z", "cm/x cm/y", "pvc/data cm/x"}, "cm/x cm/y pvc/data!"},
		"a second owner keeps an object":                        {[]string{"cm/a", "cm/b", "pvc/data cm/a cm/b"}, ""},
		"a second owner that is gone does not":                  {[]string{"cm/a", "pvc/data cm/a cm/b"}, "pvc/data!"},
		"owners may form a circle":                              {[]string{"db/a cm/b", "cm/b db/a", "pvc/other pod/p", "pod/p pvc/other"}, "cm/b"},
		"a Secret beside a claim guards data":                   {[]string{"cm/a", "secret/s cm/a", "pvc/data"}, "secret/s!"},
		"a Secret without any data does not":                    {[]string{"cm/a", "secret/s cm/a"}, "secret/s"},
		"an ephemeral volume is no data":                        {[]string{"pod/p", "pvc/p-scratch pod/p"}, "pvc/p-scratch"},
		"another claim of a pod is":                             {[]string{"pod/web-2", "pvc/data-web-2 pod/web-2"}, "pvc/data-web-2!"},
		"a StatefulSet leaves its claims":                       {[]string{"sts/web {spec: {" + templates + "}}", "pvc/data-web-0"}, ""},
		"unless it has whenDeleted: Delete":                     {[]string{"sts/web {spec: {" + templates + ", " + retention + ": {whenDeleted: Delete}}}", "pvc/data-web-0", "pvc/data-web-x-0"}, "pvc/data-web-0!"},
		"an owned namespace takes all that is in it":            {[]string{"tenant/t", "ns/shop tenant/t", "pvc/data", "pvc/far {metadata: {namespace: far}}"}, "ns/shop pvc/data!"},
		"an owned definition takes its resources":               {[]string{"tenant/t", "crd/databases.example.com tenant/t", "db/a", "pvc/data db/a"}, "crd/databases.example.com db/a pvc/data!"},
		"an operator may delete its StatefulSet's claims":       {[]string{"db/a", "sts/web db/a {spec: {" + templates + "}}", "pvc/data-web-0"}, "pvc/data-web-0! sts/web"},
		"or those of its pods":                                  {[]string{"db/a", "pod/p db/a {spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}}", "pvc/data", "pvc/other"}, "pod/p pvc/data!"},
		"or those with its name in a label":                     {[]string{"db/a", "pvc/data {metadata: {labels: {cluster-name: a}}}"}, "pvc/data!"},
		"a chart's common label says nothing":                   {[]string{"db/a", "pvc/data {metadata: {labels: {app.kubernetes.io/instance: a}}}"}, ""},
		"unless the resource has a finalizer, which could look": {[]string{"db/a {metadata: {finalizers: [f]}}", "pvc/data {metadata: {labels: {app.kubernetes.io/instance: a}}}"}, "pvc/data!"},
	} {
		if got := short(graphOf(t, row.cluster).Deleting([]*unstructured.Unstructured{object(t, row.cluster[0]).Unstructured})); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

func TestGuards(t *testing.T) {
	for _, row := range []struct {
		secret, other string
		want          bool
	}{
		{"secret/s", "pvc/data", true},
		{"secret/s", "pvc/data {metadata: {namespace: far}}", false},
		{"secret/s", "pvc/p-scratch pod/p", false},
		{"secret/s {type: kubernetes.io/dockerconfigjson}", "pvc/data", false},
		{"cm/s", "pvc/data", false},
		{"secret/s", retained, true},
		{"secret/s", "pv/v {spec: {csi: {nodeStageSecretRef: {name: s}}}}", true},
		{"secret/s", "pv/v {spec: {csi: {driver: s}}}", false},
		{"secret/s", "sc/c {parameters: {csi.storage.k8s.io/node-stage-secret-name: s}}", true},
		{"secret/s", "pod/p {spec: {volumes: [{hostPath: {path: /db}}], containers: [{envFrom: [{secretRef: {name: s}}]}]}}", true},
		{"secret/s", "pod/p {spec: {containers: [{envFrom: [{secretRef: {name: s}}]}]}}", false},
	} {
		if got := graphOf(t, []string{row.other}).Guards(object(t, row.secret).Unstructured); got != row.want {
			t.Errorf("%s beside %s: got %t", row.secret, row.other, got)
		}
	}
}

func TestChanging(t *testing.T) {
	set := func(spec string) string { return "sts/web {spec: {" + templates + ", " + spec + "}}" }
	ours := "sts/web {metadata: {managedFields: [{manager: us, fieldsV1: {'f:spec': {'f:replicas': {}}}}]}, spec: {" + templates + ", replicas: 3, " + whenScaled + "}}"
	const volume = "pv/v {status: {phase: %s}, spec: {persistentVolumeReclaimPolicy: %s}}"
	for name, row := range map[string]struct{ live, wanted, want string }{
		"fewer replicas keep their claims":     {set("replicas: 3"), set("replicas: 1"), ""},
		"unless whenScaled is Delete":          {set("replicas: 3, " + whenScaled), set("replicas: 2, " + whenScaled), "pvc/data-web-2!"},
		"which may come with the same change":  {set("replicas: 3"), set("replicas: 0, " + whenScaled), "pvc/data-web-0! pvc/data-web-1! pvc/data-web-2!"},
		"or have been set by somebody else":    {set("replicas: 3, " + whenScaled), set("replicas: 2"), "pvc/data-web-2!"},
		"more replicas are harmless":           {set("replicas: 2, " + whenScaled), set("replicas: 3, " + whenScaled), ""},
		"a later first ordinal drops a pod":    {set("replicas: 3, " + whenScaled), set("replicas: 3, ordinals: {start: 1}"), "pvc/data-web-0!"},
		"omitting our replicas makes them one": {ours, set(whenScaled), "pvc/data-web-1! pvc/data-web-2!"},
		"an autoscaler's replicas stay":        {set("replicas: 3, " + whenScaled), set(whenScaled), ""},
		"an operator deletes what it scales":   {"db/a {spec: {instances: 3}}", "db/a {spec: {instances: 2}}", "pvc/a-1!"},
		"but not when it grows":                {"db/a {spec: {instances: 3}}", "db/a {spec: {instances: 4}}", ""},
		"a released volume is erased at once":  {fmt.Sprintf(volume, "Released", "Retain"), fmt.Sprintf(volume, "x", "Delete"), "pv/v!"},
		"a bound one is not":                   {fmt.Sprintf(volume, "Bound", "Retain"), fmt.Sprintf(volume, "x", "Delete"), ""},
	} {
		change := Change{Live: object(t, row.live).Unstructured, Wanted: object(t, row.wanted).Unstructured, Manager: "us"}
		if strings.HasPrefix(row.live, "db/") {
			change.Replicas = []string{"spec", "instances"}
		}
		g := graphOf(t, []string{row.live, "pvc/data-web-0", "pvc/data-web-1", "pvc/data-web-2", "pvc/a-1 db/a"})
		if got := short(g.Changing(change)); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

func TestReadSaysWhatItCannotList(t *testing.T) {
	api := kubeapi.New()
	claim := func(name string) map[string]any { return object(t, "pvc/"+name+" cm/a").Object }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch page := r.URL.Query().Get("continue"); r.URL.Path {
		case "/apis/example.com/v1", "/api/v1/namespaces/shop/secrets":
			http.Error(w, "down", http.StatusServiceUnavailable)
		case "/api/v1/namespaces/shop/persistentvolumeclaims":
			w.Header().Set("Content-Type", "application/json")
			next := map[string]string{"": "2"}[page]
			if err := json.NewEncoder(w).Encode(map[string]any{"metadata": map[string]any{"continue": next}, "items": []any{claim("page" + page)}}); err != nil {
				t.Error(err)
			}
		default:
			api.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	doomed := []*unstructured.Unstructured{object(t, "cm/a").Unstructured}
	config := &rest.Config{Host: server.URL, QPS: -1}
	paging.Enable(config) // as for a kube.Client
	g, err := Read(t.Context(), discovery.NewDiscoveryClientForConfigOrDie(config), doomed)
	if err != nil {
		t.Fatal(err)
	}
	if got := short(g.Deleting(doomed)); got != "pvc/page! pvc/page2!" {
		t.Errorf("got %s", got)
	}
	if len(g.Unlisted) != 2 || !strings.HasPrefix(g.Unlisted[0], "secrets: ") || !strings.Contains(g.Unlisted[1], "kubectl get apiservice v1.example.com") {
		t.Errorf("unlisted are %q", g.Unlisted)
	}
}
