package sim

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/storage/value/encrypt/secretbox"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// lostKey is the name of a key that no master has.
const lostKey = "gone"

// StoreUnreadable puts a Secret into etcd whose key is gone. It stays unreadable until it is removed.
func (w *World) StoreUnreadable(namespace, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.API.Set("secrets", namespace, name, kubeapi.Object{})
	if w.etcd.encryptedWith == nil {
		w.etcd.encryptedWith = map[string]string{}
	}
	w.etcd.encryptedWith[namespace+"/"+name] = lostKey
}

// sealed returns a Secret's value in etcd, by the secret that most masters have under the name of its key.
func (w *World) sealed(ctx context.Context, secret string) []byte {
	name, holders, most := w.EncryptedWith(secret), map[string]int{}, ""
	for _, h := range w.sorted() {
		names, secrets := h.EncryptionKeys()
		if i := slices.Index(names, name); i >= 0 {
			holders[secrets[i]]++
			if holders[secrets[i]] > holders[most] {
				most = secrets[i]
			}
		}
	}
	var key [32]byte
	decoded, _ := base64.StdEncoding.DecodeString(most) // a key that nobody has is all zeros
	copy(key[:], decoded)
	value, err := secretbox.NewSecretboxTransformer(key).TransformToStorage(ctx, []byte("k8s\x00"), nil)
	if err != nil {
		panic(err)
	}
	return append([]byte("k8s:enc:secretbox:v1:"+name+":"), value...)
}

// servePaths answers what each API server finds out by itself, and reports whether the request was of that kind.
// Of the lists that fail beside an unreadable Secret, it knows only those from the watch cache.
func (h *Host) servePaths(w http.ResponseWriter, r *http.Request) bool {
	refuse := func(code int32, message string) bool {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(int(code))
		status := metav1.Status{Kind: "Status", APIVersion: "v1", Status: metav1.StatusFailure, Code: code, Message: message}
		return json.NewEncoder(w).Encode(status) == nil
	}
	if rest, proxied := strings.CutSuffix(r.URL.Path, "/proxy/healthz"); proxied {
		if r.Header.Get("Upgrade") != "" {
			h.KubeletRedials++
		}
		node := h.w.hosts[strings.TrimPrefix(rest, "/api/v1/nodes/")]
		if node != nil && slices.Contains(node.KubeletRejects, h.name) {
			return refuse(http.StatusServiceUnavailable, "error trying to reach service: dial tcp "+node.address+":10250: connect: connection refused")
		}
		return true
	}
	if r.URL.Query().Get("fieldSelector") != "metadata.name=ha-install-probe" {
		return false
	}
	for _, name := range h.w.API.Names("secrets") {
		if strings.HasSuffix(r.URL.Path, "/secrets") && h.w.EncryptedWith(name) == lostKey {
			return refuse(http.StatusTooManyRequests, fmt.Sprintf("storage is (re)initializing: failed to list *core.Secret: "+
				"unable to transform key %q: no matching key was found for the provided Secretbox transformer", "/registry/secrets/"+name))
		}
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(metav1.List{}) == nil // a cache looks that one name up, and lists nothing
}

// aloneData is the data of a member that was restored by hand.
const aloneData = "alone"

// RestoreAlone does what etcdutl snapshot restore does with its defaults, on one master. Its etcd is then a cluster
// of one, which lists itself at localhost. Unlike a real one, its API server stays down.
func (h *Host) RestoreAlone() {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.Put(memberDir+"/id", 0o600, aloneData)
	h.etcdHas = aloneData
	h.closeTunnels()
}

func (h *Host) servesAlone() bool { return h.etcdHas == aloneData && h.etcdProcess() }

// aloneServer answers the questions of a probe.
type aloneServer struct {
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedKVServer
	h *Host
}

func (h *Host) newAloneEtcd(p *bufconn.Listener) {
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(h.serverTLS(pkiDir+"/etcd/server", pkiDir+"/etcd/ca.crt"))))
	s := &aloneServer{h: h}
	pb.RegisterClusterServer(server, s)
	pb.RegisterMaintenanceServer(server, s)
	pb.RegisterKVServer(server, s)
	go func() { _ = server.Serve(p) }() // ends with the test
	h.w.t.Cleanup(server.Stop)
}

// The IDs that etcd derives from its defaults.
const aloneCluster, aloneMember = 0xcdf818194e3a8c32, 0x8e9e05c52164694d

func (s *aloneServer) header() (*pb.ResponseHeader, error) {
	if !s.h.is(s.h.servesAlone) {
		return nil, rpctypes.ErrGRPCStopped
	}
	return &pb.ResponseHeader{ClusterId: aloneCluster, MemberId: aloneMember, Revision: 1, RaftTerm: 2}, nil
}

func (s *aloneServer) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	head, err := s.header()
	return &pb.StatusResponse{Header: head, Leader: aloneMember, RaftTerm: 2, RaftIndex: 4, RaftAppliedIndex: 4}, err
}

func (s *aloneServer) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	head, err := s.header()
	clients := strings.Replace(s.h.peerURL, ":2380", ":2379", 1)
	own := &pb.Member{ID: aloneMember, Name: s.h.name, PeerURLs: []string{"http://localhost:2380"}, ClientURLs: []string{clients}}
	return &pb.MemberListResponse{Header: head, Members: []*pb.Member{own}}, err
}

func (s *aloneServer) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	head, err := s.header()
	return &pb.RangeResponse{Header: head}, err
}

func (s *aloneServer) Alarm(context.Context, *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	head, err := s.header()
	return &pb.AlarmResponse{Header: head}, err
}
