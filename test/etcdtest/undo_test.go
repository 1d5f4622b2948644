package etcdtest

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// tenant writes and deletes namespaces as an API server does, and remembers their contents before each deletion.
type tenant struct {
	t      *testing.T
	client *clientv3.Client
	alive  map[string]bool
	dying  map[string]bool
	began  map[string]int64             // the revision at which the last deletion began
	before map[string]map[string]string // what etcd served until then
}

func (n *tenant) do(op clientv3.Op) clientv3.OpResponse {
	n.t.Helper()
	answer, err := n.client.Do(bg, op)
	if err != nil {
		n.t.Fatal(err)
	}
	return answer
}

func (n *tenant) step(random *rand.Rand, namespace string) {
	own, contents := "/registry/namespaces/"+namespace, "/registry/configmaps/"+namespace+"/"
	object := fmt.Sprint(contents, random.IntN(6))
	switch roll := random.IntN(20); {
	case !n.alive[namespace]:
		n.do(clientv3.OpPut(own, "{}"))
		n.alive[namespace] = true
	case n.dying[namespace] && roll < 5:
		n.do(clientv3.OpDelete(contents, clientv3.WithPrefix()))
		n.do(clientv3.OpDelete(own))
		n.alive[namespace], n.dying[namespace] = false, false
	case n.dying[namespace] && roll < 10:
		n.do(clientv3.OpPut(own, `{"metadata": {"deletionTimestamp": "2026-11-23T12:00:00Z"}}`))
	case n.dying[namespace], roll < 4:
		n.do(clientv3.OpDelete(object))
	case roll < 19:
		n.do(clientv3.OpPut(object, fmt.Sprint(random.Uint64())))
	default:
		n.before[namespace] = map[string]string{}
		for _, kv := range n.do(clientv3.OpGet(contents, clientv3.WithPrefix())).Get().Kvs {
			n.before[namespace][string(kv.Key)] = string(kv.Value)
		}
		n.began[namespace] = n.do(clientv3.OpPut(own, `{"metadata": {"deletionTimestamp": "2026-11-23T12:00:00Z"}}`)).Put().Header.Revision
		n.dying[namespace] = true
	}
}

// undo returns the contents of a namespace before its deletion, as a snapshot has them.
func (n *tenant) undo(file, namespace string) (map[string]string, error) {
	contents, _, err := backup.Inspect(bg, file, nil)
	if err != nil {
		return nil, err
	}
	history, selection := stored.InSnapshot(file), objects.Selection{Namespaces: []string{namespace}}
	past, err := stored.Scan(bg, history, "/registry", contents.Compacted, selection.Namespaces)
	if err != nil {
		return nil, err
	}
	undo, err := past.Undo(selection)
	if err != nil {
		return nil, err
	}
	values, err := undo.Extract(bg, history, "/registry")
	got := map[string]string{}
	for key, value := range values {
		if strings.HasPrefix(key, "/registry/configmaps/") {
			got[key] = string(value)
		}
	}
	return got, err
}

// A snapshot gives exactly what etcd served before a deletion began. Once that is compacted, it gives nothing.
func TestASnapshotHoldsTheMomentBeforeADeletion(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	n := &tenant{t, c.client(t), map[string]bool{}, map[string]bool{}, map[string]int64{}, map[string]map[string]string{}}
	namespaces, random := []string{"shop", "shop-2", "blog"}, rand.New(rand.NewPCG(7, 7))
	var compacted int64
	undone, refused := 0, 0
	for range 15 {
		for range 50 {
			n.step(random, namespaces[random.IntN(len(namespaces))])
		}
		// The edges are the last revision before a deletion, and its first.
		if at := n.began[namespaces[random.IntN(len(namespaces))]] - random.Int64N(2); at > compacted {
			if _, err := n.client.Compact(bg, at, clientv3.WithCompactPhysical()); err != nil {
				t.Fatal(err)
			}
			compacted = at
		}
		file := c.Snapshot(t, m, "cp-1")
		for _, namespace := range namespaces {
			got, err := n.undo(file, namespace)
			switch held := n.began[namespace] > compacted; {
			case held && err == nil && maps.Equal(got, n.before[namespace]):
				undone++
			case !held && errors.As(err, new(*stored.NotHeldError)):
				refused++
			default:
				t.Fatalf("%s, deleted at %d, compacted at %d: %v, %v; want %v", namespace, n.began[namespace], compacted, got, err, n.before[namespace])
			}
		}
	}
	if undone < 5 || refused < 5 {
		t.Errorf("%d undone and %d refused prove too little", undone, refused)
	}
}

func TestEtcdFindsObjectsInADroppedVersion(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	d := stored.Dropped{APIVersion: "scheduling.k8s.io/v1alpha2", Kind: "Workload", Resource: "workloads"}
	for name, version := range map[string]string{"a": "scheduling.k8s.io/v1beta1", "b": d.APIVersion, "c": "scheduling.k8s.io/v1alpha3", "d": d.APIVersion} {
		envelope, err := (&runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: version, Kind: d.Kind}, Raw: []byte("x")}).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		c.put(t, "/registry/workloads/shop/"+name, "k8s\x00"+string(envelope))
	}
	for _, encrypted := range []bool{false, true} {
		if encrypted {
			c.put(t, "/registry/workloads/shop/e", "k8s:enc:secretbox:v1:key1:closed")
		}
		keys, hidden, err := d.Find(bg, m, "/registry")
		if got := fmt.Sprint(keys); err != nil || hidden != encrypted || got != "[/registry/workloads/shop/b /registry/workloads/shop/d]" {
			t.Errorf("%s, hidden: %t, %v", got, hidden, err)
		}
	}
}
