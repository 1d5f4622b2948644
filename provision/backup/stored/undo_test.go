package stored

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

var noon = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// encoded is an object as an API server stores it.
func encoded(t *testing.T, o runtime.Object) []byte {
	t.Helper()
	data, err := runtime.Encode(protobuf.NewSerializer(builtIn(), builtIn()), o)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// script makes a history of steps: KEY writes, ~KEY sets the deletion timestamp, -KEY deletes, #KEY writes an encrypted
// value, and "tick" renews a Lease. A step's revision is its number, its second after noon, and its value's generation.
func script(t *testing.T, steps string) History {
	var changes []backup.Change
	for i, step := range strings.Fields(steps) {
		c := backup.Change{Revision: int64(i + 1), Key: "/registry/" + strings.TrimLeft(step, "~-#")}
		now := noon.Add(time.Duration(c.Revision) * time.Second)
		o := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Generation: c.Revision}}
		switch {
		case step == "tick":
			c.Key = "/registry/leases/kube-system/kube-scheduler"
			c.Value = encoded(t, &coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{RenewTime: &metav1.MicroTime{Time: now}}})
		case step[0] == '-':
			c.Deleted = true
		case step[0] == '#':
			c.Value = []byte("k8s:enc:secretbox:v1:key1:closed")
		case step[0] == '~':
			o.DeletionTimestamp = &metav1.Time{Time: now}
			fallthrough
		default:
			c.Value = encoded(t, o)
		}
		changes = append(changes, c)
	}
	return func(_ context.Context, visit func(backup.Change) error) error {
		for _, c := range changes {
			if err := visit(c); err != nil {
				return err
			}
		}
		return nil
	}
}

func described(values map[string][]byte) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		m, _ := Metadata(values[key])
		all = append(all, fmt.Sprintf("%s@%d", strings.TrimPrefix(key, "/registry/"), m.Generation))
	}
	return strings.Join(all, " ")
}

func TestTheMomentBeforeADeletion(t *testing.T) {
	const (
		shop = "namespaces/shop configmaps/shop/a "
		dies = " ~namespaces/shop -configmaps/shop/a ~namespaces/shop -namespaces/shop "
	)
	for name, row := range map[string]struct {
		steps     string
		compacted int64
		names     string
		want      string
	}{
		"a namespace dies over many revisions": {shop + "configmaps/shop/a configmaps/blog/b" + dies, 0, "", "configmaps/shop/a@3 namespaces/shop@1"},
		"it is still terminating":              {shop + "~namespaces/shop -configmaps/shop/a", 0, "", "configmaps/shop/a@2 namespaces/shop@1"},
		"it was made again":                    {shop + dies + shop, 0, "", "configmaps/shop/a@2 namespaces/shop@1"},
		"it was deleted twice":                 {shop + dies + shop + dies, 0, "", "configmaps/shop/a@8 namespaces/shop@7"},
		"what went earlier stays away":         {shop + "secrets/shop/s -secrets/shop/s" + dies, 0, "", "configmaps/shop/a@2 namespaces/shop@1"},
		"compacted just before":                {shop + dies, 2, "", "configmaps/shop/a@2 namespaces/shop@1"},
		"compacted at its start":               {shop + dies, 3, "", "it begins after the deletion of namespaces shop, which began at 2026-11-23 12:00:03Z"},
		"it was not deleted":                   {shop + "-configmaps/shop/a", 0, "", "it shows no deletion of the namespace shop"},
		"its start is hidden": {"#namespaces/shop #namespaces/shop -namespaces/shop", 0, "",
			"namespaces are encrypted at rest, so it does not show when the deletion of shop began"},
		"its volume went too": {shop + "persistentvolumes/v" + dies + "-persistentvolumes/v", 0, "", "configmaps/shop/a@2 namespaces/shop@1 persistentvolumes/v@3"},
		"each name has its moment": {shop + "-configmaps/shop/a secrets/shop/s secrets/shop/s -secrets/shop/s", 0, "cm/a secret/s",
			"configmaps/shop/a@2 namespaces/shop@1 secrets/shop/s@5"},
		"a name in a dead namespace": {shop + dies, 0, "cm/a", "configmaps/shop/a@2 namespaces/shop@1"},
		"a kind is its deleted ones": {shop + "configmaps/shop/b -configmaps/shop/a", 0, "cm", "configmaps/shop/a@2 namespaces/shop@1"},
		"a name that lives":          {shop + "configmaps/blog/a -configmaps/blog/a", 0, "cm/a", "it shows no deletion of cm/a"},
		"a definition took its objects along": {
			"apiextensions.k8s.io/crds/toys a.io/toys/shop/t ~apiextensions.k8s.io/crds/toys -a.io/toys/shop/t -apiextensions.k8s.io/crds/toys", 0, "toys",
			"a.io/toys/shop/t@2 apiextensions.k8s.io/crds/toys@1"},
	} {
		h, selection := script(t, row.steps), objects.Selection{Namespaces: []string{"shop"}, Names: strings.Fields(row.names)}
		past, err := Scan(t.Context(), h, "/registry", row.compacted, selection.Namespaces)
		if err != nil {
			t.Fatal(err)
		}
		undo, err := past.Undo(selection)
		got := fmt.Sprint(err)
		if err == nil {
			values, err := undo.Extract(t.Context(), h, "/registry")
			if err != nil {
				t.Fatal(err)
			}
			got = described(values)
		}
		if got != row.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, row.want)
		}
	}
}

func TestWhatWasDeletedAndWhen(t *testing.T) {
	h := script(t, "-secrets/blog/old tick #secrets/shop/s -secrets/shop/s -replicasets/shop/web-1 tick ~namespaces/shop -configmaps/shop/a "+
		"-namespaces/shop tick -configmaps/shop/later ~minions/w-1")
	past, err := Scan(t.Context(), h, "/registry", 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, d := range past.Notable(nil) {
		got = append(got, fmt.Sprint(d, " ", d.When(), " ", d.Finished))
	}
	want := []string{
		"secrets blog/old at an unknown time true",
		"secrets shop/s at about 2026-11-23 12:00:02Z true",
		"namespaces shop at 2026-11-23 12:00:07Z true",
		"configmaps shop/later at about 2026-11-23 12:00:10Z true",
		"nodes w-1 at 2026-11-23 12:00:12Z false",
	}
	if !slices.Equal(got, want) || !past.Since.Equal(noon.Add(2*time.Second)) {
		t.Errorf("since %s:\n%s", past.Since, strings.Join(got, "\n"))
	}
	undo, err := past.Undo(objects.Selection{Namespaces: []string{"shop"}})
	if got := fmt.Sprint(undo.Earlier()); err != nil || got != "[secrets shop/s]" {
		t.Errorf("deleted before the namespace: %s, %v", got, err)
	}
}

func TestOnlyWhatASelectionNeedsIsExtracted(t *testing.T) {
	h := script(t, "namespaces/shop configmaps/shop/a configmaps/shop/b configmaps/blog/a secrets/shop/gone -secrets/shop/gone "+
		"configmaps/kube-system/kubeadm-config ipaddresses/10.96.0.9 ranges/serviceips")
	const always = "configmaps/kube-system/kubeadm-config@7 "
	for _, row := range []struct{ namespaces, names, want string }{
		{"shop", "", always + "configmaps/shop/a@2 configmaps/shop/b@3 namespaces/shop@1"},
		{"shop", "cm/a", always + "configmaps/shop/a@2 namespaces/shop@1"},
		{"shop", "cm/a secrets", always + "configmaps/shop/a@2 configmaps/shop/b@3 namespaces/shop@1"},
		{"", "cm/a", "configmaps/blog/a@4 " + always + "configmaps/shop/a@2 namespaces/shop@1"},
	} {
		values, err := Extract(t.Context(), h, "/registry", objects.Selection{Namespaces: strings.Fields(row.namespaces), Names: strings.Fields(row.names)})
		if got := described(values); err != nil || got != row.want {
			t.Errorf("%q in %q: %s, %v", row.names, row.namespaces, got, err)
		}
	}
}

// Each key that an API server makes is read back, whatever the namespace and the object are called.
func TestKeysOfRandomObjects(t *testing.T) {
	directories := map[string]string{
		"configmaps": "configmaps", "deployments.apps": "deployments", "nodes": "minions", "services": "services/specs", "endpoints": "services/endpoints",
		"ingresses.networking.k8s.io": "ingress", "services.serving.knative.dev": "serving.knative.dev/services",
		"gateways.gateway.networking.k8s.io": "gateway.networking.k8s.io/gateways", "apiservices.apiregistration.k8s.io": "apiregistration.k8s.io/apiservices",
	}
	resources, words := slices.Sorted(maps.Keys(directories)), []string{"specs", "minions", "ranges", "a.b", "system:x", "services"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		resource, name := resources[random.IntN(len(resources))], words[random.IntN(len(words))]
		namespace := append(words, "")[random.IntN(len(words)+1)]
		key := strings.ReplaceAll("/my/prefix/"+directories[resource]+"/"+namespace+"/"+name, "//", "/")
		if got, ok := ParseKey("/my/prefix", key); !ok || got != KeyOf(schema.ParseGroupResource(resource), namespace, name) {
			t.Fatalf("%s is %+v, %t", key, got, ok)
		}
	}
	for _, key := range []string{"", "compact_rev_key", "/registry/health", "/registry/masterleases/10.0.0.1", "/registry/a.b/c", "/registry2/pods/a/b"} {
		if got, ok := ParseKey("/registry", key); ok {
			t.Errorf("%q is %+v", key, got)
		}
	}
}

// A log has no values from before its start, so the first change that it shows may be in the middle of a deletion.
func TestALogThatBeginsInADeletion(t *testing.T) {
	selection := objects.Selection{Namespaces: []string{"shop"}}
	for first, tooLate := range map[string]bool{"namespaces/shop": false, "~namespaces/shop": true} {
		past, err := Scan(t.Context(), script(t, "tick ~namespaces/shop -namespaces/shop"), "/registry", 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		undo, err := past.Undo(selection)
		if err != nil {
			t.Fatal(err)
		}
		values, err := undo.Extract(t.Context(), script(t, first), "/registry")
		if late := undo.Check(values, "/registry"); err != nil || (late != nil) != tooLate {
			t.Errorf("after %s: %v, %v", first, late, err)
		}
	}
}
