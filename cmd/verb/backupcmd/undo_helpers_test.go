package backupcmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

var kindOf = map[string]string{"namespaces": "Namespace", "configmaps": "ConfigMap", "persistentvolumeclaims": "PersistentVolumeClaim"}

// past writes a cluster's past into a directory: full backups, and the log in its first format.
type past struct {
	t        *testing.T
	dir      string
	now      time.Time
	revision int64
	values   map[string][]byte
	made     map[string]string           // each object's UID and time of creation, as JSON
	stored   map[string]*mvccpb.KeyValue // with the counters that a replay checks
	// unlogged leaves the changes out of the log.
	unlogged bool
}

// pastOf begins some time ago, with the namespace shop.
func pastOf(t *testing.T, ago time.Duration) *past {
	p := &past{t: t, dir: t.TempDir(), now: time.Now().Add(-ago), revision: 100, unlogged: true}
	p.values, p.made, p.stored = map[string][]byte{}, map[string]string{}, map[string]*mvccpb.KeyValue{}
	p.put("namespaces/shop", "first")
	p.unlogged = false
	return p
}

func (p *past) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *past) put(key, text string) { p.putWith(key, text, "") }

// putRestored makes an object as restore objects does.
func (p *past) putRestored(key, text string) {
	p.putWith(key, text, fmt.Sprintf(`, "annotations": {%q: "b"}`, objects.RestoredFrom))
}

func (p *past) putWith(key, text, metadata string) {
	k, _ := stored.ParseKey("", "/"+key)
	if p.made[key] == "" {
		p.made[key] = fmt.Sprintf(`"uid": "%d", "creationTimestamp": %q`, p.revision, p.now.UTC().Format(time.RFC3339))
	}
	p.values[key] = fmt.Appendf(nil, `{"apiVersion": "v1", "kind": %q, "metadata": {"name": %q, "namespace": %q, %s%s}, "text": %q}`,
		kindOf[k.Resource], k.Name, k.Namespace, p.made[key], metadata, text)
	p.record(key)
}

// remove deletes an object, or a namespace with its contents. It returns the revision at which that began.
func (p *past) remove(key string) int64 {
	began := p.revision + 1
	if namespace, is := strings.CutPrefix(key, "namespaces/"); is {
		p.putWith(key, "dying", fmt.Sprintf(`, "deletionTimestamp": %q`, p.now.UTC().Format(time.RFC3339)))
		for _, inside := range slices.Sorted(maps.Keys(p.values)) {
			if strings.Contains(inside, "/"+namespace+"/") {
				p.remove(inside)
			}
		}
	}
	delete(p.values, key)
	delete(p.made, key)
	p.record(key)
	return began
}

// pass lets time go by, in which the cluster writes something else.
func (p *past) pass(span time.Duration) {
	p.now = p.now.Add(span)
	p.put("configmaps/kube-system/pulse", "")
}

// record writes a key's change as one file of the log.
func (p *past) record(key string) {
	p.revision, p.now = p.revision+1, p.now.Add(time.Second)
	kv, deleted := &mvccpb.KeyValue{Key: []byte("/registry/" + key)}, byte(1)
	if value := p.values[key]; value != nil {
		before := p.stored[string(kv.Key)]
		kv.Value, kv.ModRevision, deleted = value, p.revision, 0
		kv.CreateRevision, kv.Version = cmp.Or(before.GetCreateRevision(), p.revision), before.GetVersion()+1
	}
	p.stored[string(kv.Key)] = kv
	if p.unlogged {
		return
	}
	data, err := proto.Marshal(kv)
	p.check(err)
	body := append(binary.AppendUvarint(nil, uint64(p.now.UnixMilli())), 0, 1, deleted) // on time, and one record
	body = append(binary.AppendUvarint(body, uint64(len(data))), data...)
	packer, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	p.check(err)
	body = packer.EncodeAll(body, nil)
	history := fmt.Sprint(quorum.MemberID(1), "-")
	head := fmt.Appendf(nil, `{"history": %q, "first": %d, "last": %[2]d}`, history, p.revision)
	segment := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte("HAILOG\x00\x01"), uint32(len(head))), uint32(len(body)))
	segment = append(append(segment, head...), body...)
	sum := sha256.Sum256(segment)
	dir := filepath.Join(p.dir, "prod", "log", history, "000000000000")
	p.check(os.MkdirAll(dir, 0o700))
	name := fmt.Sprintf("%012d-%012[1]d-%s.log", p.revision, p.now.UTC().Format("20060102T150405.000Z"))
	p.check(os.WriteFile(filepath.Join(dir, name), append(segment, sum[:]...), 0o600))
}

// backUp takes a full backup, which holds no deletion. It returns its directory.
func (p *past) backUp() string {
	var all []snapdb.Object
	for _, key := range slices.Sorted(maps.Keys(p.values)) {
		all = append(all, snapdb.Object{Key: []byte("/registry/" + key), Value: p.values[key]})
	}
	for i, o := range all { // snapdb counts anew
		p.stored[string(o.Key)] = &mvccpb.KeyValue{CreateRevision: p.revision - int64(len(all)-1-i), Version: 1}
	}
	draft, err := backup.In(p.dir, "prod").Begin(p.now)
	p.check(err)
	defer draft.Close()
	m := backup.Manifest{Cluster: "prod", ClusterID: 1, Quorum: true, Verdict: quorum.Pass}
	m.Snapshot, err = draft.WriteSnapshot(p.t.Context(), bytes.NewReader(snapdb.Sent(snapdb.DatabaseWith(p.t, p.revision-int64(len(all)), all, nil, 1))), nil)
	p.check(err)
	path, err := draft.Commit(m)
	p.check(err)
	return path
}

// search is that of a cluster whose hosts are all off.
func (p *past) search(f ObjectFlags, names ...string) *deletionSearch {
	c := &cobra.Command{}
	c.SetErr(p.t.Output())
	c.SetContext(cli.WithDial(p.t.Context(), func(context.Context, *inventory.Cluster, inventory.Host, string) (host.Host, error) {
		return nil, errors.New("it is off")
	}))
	cluster := clusters.Prod()
	cluster.Spec.Backup = inventory.Backup{Schedule: "6h", Log: true}
	f.directory, f.namespaces, f.beforeDeletion = p.dir, []string{"shop"}, true
	u, err := f.newSearch(c, cluster, p.dir, names)
	p.check(err)
	p.t.Cleanup(u.close)
	u.serve = func(o boot.Options, s objects.Selection) (objects.Set, error) {
		return objects.Select(c.Context(), plainValues(o.Values), s)
	}
	return u
}

// undo returns what --before-deletion selects, as "KIND NAME=TEXT", and all that it says.
func (p *past) undo(f ObjectFlags, names ...string) (got, said string) {
	u := p.search(f, names...)
	s, err := u.find(u.c.Context())
	var all []string
	for _, o := range s.Set.Objects {
		if !o.Needed {
			all = append(all, o.String()+"="+o.Text("text"))
		}
	}
	return strings.Join(all, ", "), fmt.Sprintln(s.Moment, s.Set.Notes, s.Again, err)
}

// plainValues stands in for the API server that boots them.
type plainValues map[string][]byte

func (plainValues) Kinds() (all []objects.Kind) {
	for _, name := range slices.Sorted(maps.Keys(kindOf)) {
		all = append(all, objects.Kind{APIResource: metav1.APIResource{Version: "v1", Name: name, Kind: kindOf[name], Namespaced: name != "namespaces"}})
	}
	return all
}

func (v plainValues) List(_ context.Context, resource schema.GroupVersionResource, namespace string) (all []unstructured.Unstructured, _ error) {
	for key, value := range v {
		if k, _ := stored.ParseKey("/registry", key); k.Resource == resource.Resource && (namespace == "" || k.Namespace == namespace) {
			var o unstructured.Unstructured
			if err := o.UnmarshalJSON(value); err != nil {
				return nil, err
			}
			all = append(all, o)
		}
	}
	return all, nil
}
