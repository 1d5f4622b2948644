package sim

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// Renumber gives a host that is off another address.
func (w *World) Renumber(name, address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	h.address, h.peerURL, h.moved = address, "https://"+net.JoinHostPort(address, "2380"), true
}

// bindsEtcd reports whether etcd's manifest has the host's address.
func (h *Host) bindsEtcd() bool {
	manifest, there := h.Files[etcdManifest]
	return !h.moved || !there || bytes.Contains(manifest.Content, []byte("--initial-advertise-peer-urls="+h.peerURL))
}

// bindsVRRP reports whether keepalived's configuration has the host's address. Otherwise it is at fault, and silent.
func (h *Host) bindsVRRP() bool {
	return !h.moved || h.Units["keepalived.service"].source == h.address
}

func sourceIn(config []byte) string {
	_, rest, _ := bytes.Cut(config, []byte("unicast_src_ip "))
	address, _, _ := bytes.Cut(rest, []byte("\n"))
	return string(address)
}

// reportAddress gives a Node's status the host's address, once the kubelet has that in its flags.
func (h *Host) reportAddress(status kubeapi.Object) {
	if !h.moved || !strings.Contains(h.unit("kubelet.service").Flags, "--node-ip="+h.address) {
		return
	}
	all, _ := status["addresses"].([]any)
	all = slices.DeleteFunc(all, func(a any) bool {
		listed, _ := a.(kubeapi.Object)
		return listed["type"] == "InternalIP" && listed["address"] != h.ipv6
	})
	status["addresses"] = append([]any{kubeapi.Object{"type": "InternalIP", "address": h.address}}, all...)
}

func (s *etcdServer) MemberUpdate(ctx context.Context, q *pb.MemberUpdateRequest) (r *pb.MemberUpdateResponse, err error) {
	err = s.with(ctx, "update", true, true, func(head *pb.ResponseHeader, _ *member) error {
		members := s.h.w.etcd.members
		i := slices.IndexFunc(members, func(m *member) bool { return m.id == q.ID })
		switch {
		case i < 0:
			return rpctypes.ErrGRPCMemberNotFound
		case slices.ContainsFunc(members, func(m *member) bool { return m.id != q.ID && m.peerURL == q.PeerURLs[0] }):
			return rpctypes.ErrGRPCPeerURLExist
		}
		members[i].peerURL = q.PeerURLs[0]
		r = &pb.MemberUpdateResponse{Header: head, Members: s.list()}
		return nil
	})
	return r, err
}

// hasLeft reports whether a host has moved away from a "host:port".
func (w *World) hasLeft(name, address string) bool {
	h := w.hosts[name]
	return h != nil && h.moved && !strings.HasPrefix(address, h.address+":")
}

// owner returns the member whose data the host has, at whatever address it is listed.
func (h *Host) owner() *member {
	for _, m := range h.w.etcd.members {
		if h.data() == fmt.Sprint(m.id) {
			return m
		}
	}
	return nil
}

// ownLink puts all hosts into one larger subnet once any has moved.
func (h *Host) ownLink() string {
	if h.w.anyMoved() {
		return "inet " + h.address + "/16"
	}
	return onLink(h.address)
}

// replaceDeleted replaces the pod of a DaemonSet, in a world whose hosts move.
func (w *World) replaceDeleted(r *http.Request) {
	if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "-daemon-on-") && w.anyMoved() {
		runDaemons(w.API)
	}
}

func (w *World) anyMoved() bool {
	return slices.ContainsFunc(w.sorted(), func(h *Host) bool { return h.moved })
}
