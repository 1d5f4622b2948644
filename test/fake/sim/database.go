package sim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/nacl/secretbox"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// HashKV hashes the same records that a snapshot holds.
func (s *etcdServer) HashKV(ctx context.Context, q *pb.HashKVRequest) (r *pb.HashKVResponse, err error) {
	if err := spend(ctx, s.h.HashTakes+s.h.readTime()); err != nil {
		return nil, err
	}
	err = s.with(ctx, "hash", false, false, func(head *pb.ResponseHeader, _ *member) error {
		upTo := max(s.h.w.etcd.revision, 1)
		if q.Revision != 0 {
			upTo = min(upTo, q.Revision)
		}
		r = &pb.HashKVResponse{Header: head, Hash: snapdb.HashKV(upTo), CompactRevision: -1}
		return nil
	})
	return r, err
}

// pieceSize is the size of one snapshot message. A fault may occur between any two.
const pieceSize = 16 << 10

// piecePause is the longest pause between two messages of a database with weight.
const piecePause = 5 * time.Second

// Snapshot streams a real database with its SHA-256.
func (s *etcdServer) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	var data []byte
	takes, size := s.h.readTime(), pieceSize
	for i := 0; i == 0 || i < len(data); i += size {
		var r *pb.SnapshotResponse
		err := s.with(stream.Context(), "snapshot", false, false, func(*pb.ResponseHeader, *member) error {
			if i == 0 {
				data = s.h.database()
				size = min(pieceSize, 1+len(data)/int(1+takes/piecePause))
			}
			end := min(i+size, len(data))
			r = &pb.SnapshotResponse{Blob: data[i:end], RemainingBytes: uint64(len(data) - end), Version: s.h.EtcdVersion()}
			return nil
		})
		if err == nil {
			err = stream.Send(r)
		}
		if err == nil {
			err = spend(stream.Context(), takes/time.Duration(len(data))*time.Duration(len(r.Blob)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// database returns the member's snapshot as streamed. The caller holds the world's lock.
func (h *Host) database() []byte {
	e := h.w.etcd
	var ids []uint64
	for _, m := range e.members {
		ids = append(ids, m.id)
	}
	objects := append(h.stored(), h.ballast()...)
	label, revision := h.labelSnapshot()
	return snapdb.Sent(snapdb.Labelled(h.w.t, label, revision, objects, e.space.full, ids...))
}

// stored returns the objects that a restore reads, as this host's API server stores them, if
// SnapshotObjects is set.
func (h *Host) stored() []snapdb.Object {
	w, prefix := h.w, cmp.Or(h.flagOf("kube-apiserver", "--etcd-prefix="), "/registry")
	if !w.SnapshotObjects {
		return nil
	}
	var all []snapdb.Object
	store := func(key string, from kubeapi.Object, into runtime.Object) {
		data, err := json.Marshal(from)
		if err == nil {
			err = json.Unmarshal(data, into)
		}
		var out bytes.Buffer
		if err == nil {
			err = protobuf.NewSerializer(scheme.Scheme, scheme.Scheme).Encode(into, &out)
		}
		if err != nil {
			w.t.Errorf("sim: %s: %v", key, err)
		}
		all = append(all, snapdb.Object{Key: []byte(prefix + key), Value: out.Bytes()})
	}
	for _, name := range w.API.Names("nodes") {
		name = strings.TrimPrefix(name, "/")
		store("/minions/"+name, w.API.Get("nodes", "", name), &corev1.Node{})
	}
	store("/configmaps/kube-system/kubeadm-config", w.API.Get("configmaps", "kube-system", "kubeadm-config"), &corev1.ConfigMap{})
	for _, name := range w.API.Names("validatingwebhookconfigurations") {
		store("/validatingwebhookconfigurations"+name, w.API.Get("validatingwebhookconfigurations", "", name[1:]), &admissionv1.ValidatingWebhookConfiguration{})
	}
	if w.API.Get("validatingadmissionpolicies", "", backup.TrialPolicy) != nil {
		all = append(all, snapdb.Object{Key: []byte(prefix + backup.TrialKey), Value: []byte("a policy")})
	}
	for _, name := range w.API.Names("secrets") {
		namespace, own, _ := strings.Cut(name, "/")
		store("/secrets/"+name, w.API.Get("secrets", namespace, own), &corev1.Secret{})
		all[len(all)-1].Value = h.seal(all[len(all)-1].Value, w.EncryptedWith(name))
	}
	return all
}

// seal encrypts a Secret with one of the keys that ha-install made. It knows no other configuration.
func (h *Host) seal(plain []byte, name string) []byte {
	names, secrets := h.EncryptionKeys()
	if !slices.Contains(names, name) {
		return plain
	}
	key, err := base64.StdEncoding.DecodeString(secrets[slices.Index(names, name)])
	if err != nil || len(key) != templates.EncryptionKeySize {
		return plain
	}
	var nonce [24]byte
	return secretbox.Seal(append([]byte("k8s:enc:secretbox:v1:"+name+":"), nonce[:]...), plain, &nonce, (*[32]byte)(key))
}
