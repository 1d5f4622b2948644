package sim

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// etcdManifest is where a host's etcd has its static pod.
const etcdManifest = "/etc/kubernetes/manifests/etcd.yaml"

// member is an entry of etcd's member list.
type member struct {
	id      uint64
	name    string // empty until it has started once
	peerURL string
	learner bool
}

// etcdState is what all members agree on.
type etcdState struct {
	members  []*member
	next     uint64
	revision int64
	term     uint64
	lead     uint64    // the leader, while it runs
	electAt  time.Time // when the current election finishes
	leases   int       // total granted
	token    string    // token of the restore that created the cluster, or ""
	bump     string    // requested revision bump; recorded, not applied
	snapshot string    // the label of that restore's snapshot
	history  *history  // see KeepLog

	unpacked int               // number of data directories unpacked from snapshots
	made     map[uint64]string // the unpacked directory that each member has voted with

	before    *formerCluster // the one that the restore has replaced
	abandoned string         // token of a restore that was rolled back

	compacted int64 // up to this revision
	space     space

	encryptedWith map[string]string // by Secret, unless it is the install's key
}

// Leases counts the leases that etcd has granted. Each write probe grants one.
func (w *World) Leases() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.etcd.leases
}

func (e etcdState) clone() etcdState {
	members := make([]*member, len(e.members))
	for i, m := range e.members {
		now := *m
		members[i] = &now
	}
	e.members, e.space, e.made = members, e.space.clone(), maps.Clone(e.made)
	e.encryptedWith = maps.Clone(e.encryptedWith)
	return e
}

func (e etcdState) votes() []string {
	var votes []string
	for _, m := range e.members {
		role := "voter"
		if m.learner {
			role = "learner"
		}
		votes = append(votes, m.name+" "+role)
	}
	return votes
}

// cluster returns the cluster ID.
func (e etcdState) cluster() uint64 {
	if e.token != "" {
		return idOf(e.token, "")
	}
	return 0x14bfbf98aabbccdd
}

// data returns the member ID in the host's data directory, or "".
func (h *Host) data() string { return string(h.Files[memberDir+"/id"].Content) }

func (h *Host) listed() *member {
	for _, m := range h.w.etcd.members {
		if m.peerURL == h.peerURL {
			return m
		}
	}
	return nil
}

// serving returns the member that answers clients on the host, or nil. A member does not answer
// until it has seen quorum once after starting.
func (h *Host) serving() *member {
	m := h.running()
	if h.w.connectedVoters(); h.waits {
		return nil
	}
	return m
}

// running is the member that runs on the host; nil when none does.
func (h *Host) running() *member {
	m := h.listed()
	if m == nil || !h.etcdProcess() || h.hit("etcd") || time.Now().Before(h.etcdBack) || h.etcdBusy() {
		return nil
	}
	if h.data() != strconv.FormatUint(m.id, 10) || h.etcdHas != h.data() {
		return nil
	}
	return m
}

func (h *Host) active(unit string) bool {
	u := h.Units[unit]
	return u != nil && u.Active
}

// at returns a member's host, or nil for a member from AddGhost.
func (w *World) at(m *member) *Host {
	for _, h := range w.byName {
		if h.peerURL == m.peerURL {
			return h
		}
	}
	return nil
}

// cutOff reports whether the host's etcd is partitioned.
func (h *Host) cutOff() bool { return time.Now().Before(h.isolatedUntil) }

// connectedVoters returns the running, connected voters and the total number of voters.
func (w *World) connectedVoters() (up []*member, voters int) {
	for _, m := range w.etcd.members {
		if !m.learner {
			voters++
		}
	}
	var running, hear []*Host // learners, too
	for _, m := range w.etcd.members {
		if h := w.at(m); h != nil && h.running() == m {
			running = append(running, h)
		}
	}
	for _, h := range largestGroup(running) {
		m, cut := h.listed(), h.cutOff()
		if !cut {
			hear = append(hear, h)
		}
		if !m.learner && (!cut || voters == 1) && h.valid(pkiDir+"/etcd/peer.crt") {
			up = append(up, m)
		}
	}
	if len(up) >= voters/2+1 {
		for _, h := range hear {
			h.waits = false
		}
	}
	return up, voters
}

func (w *World) quorate() bool {
	up, voters := w.connectedVoters()
	return voters > 0 && len(up) >= voters/2+1
}

// leader returns the majority's leader. If it stops without moving leadership, an election
// takes time.
func (w *World) leader() *member {
	e := &w.etcd
	up, voters := w.connectedVoters()
	if voters == 0 || len(up) < voters/2+1 {
		e.lead = 0
		return nil
	}
	for _, m := range up {
		if m.id == e.lead {
			e.electAt = time.Time{}
			return m
		}
	}
	if e.electAt.IsZero() {
		e.electAt = time.Now()
		for _, m := range e.members {
			if h := w.at(m); m.id == e.lead && h != nil && (h.cutOff() || h.unheard) {
				e.electAt = e.electAt.Add(w.after(electionTime))
			}
		}
	}
	if time.Now().Before(e.electAt) {
		return nil
	}
	e.lead, e.electAt = up[0].id, time.Time{}
	w.at(up[0]).unheard = false
	e.term++
	for _, h := range w.sorted() {
		if (h.unreported || voters == 1 && h == w.at(up[0])) && h.active("kubelet.service") && w.nodeUID(h.name) != "" {
			h.reportKubelet() // it had no API server to tell
		}
	}
	return up[0]
}

// leader returns the leader according to the host's member. A partitioned leader steps down
// after a delay.
func (h *Host) leader() *member {
	if l := h.w.leader(); l != nil && h.w.at(l) != h && !(h.accepts(h.w.at(l)) && h.w.at(l).accepts(h)) {
		return nil
	}
	if !h.cutOff() {
		return h.w.leader()
	}
	m := h.serving()
	if _, voters := h.w.connectedVoters(); m == nil || voters < 2 {
		return h.w.leader()
	}
	if m.id == h.w.etcd.lead && time.Since(h.isolated) < electionTime {
		return m
	}
	return nil
}

// settled reports whether all voters have been connected long enough for a membership change.
func (w *World) settled() bool {
	up, voters := w.connectedVoters()
	if len(up) < voters {
		return false
	}
	for _, m := range up {
		h := w.at(m)
		for _, since := range []time.Time{h.etcdUp, h.etcdBack, h.isolatedUntil} {
			if !since.IsZero() && time.Since(since) < w.after(connected) && m.id != w.etcd.lead {
				return false
			}
		}
	}
	return true
}

// etcdServer answers for the member on one host.
type etcdServer struct {
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	h *Host
}

// with runs f under the world's lock, as a call that may be cut. The member must be running,
// and must have a leader if quorum is set.
func (s *etcdServer) with(ctx context.Context, what string, writes, quorum bool, f func(*pb.ResponseHeader, *member) error) error {
	return s.h.served(ctx, "etcd "+what, writes, func() error {
		m, leader := s.h.serving(), s.h.leader()
		if m == nil {
			return rpctypes.ErrGRPCStopped
		}
		if quorum && (leader == nil || s.h.w.leader() != leader) {
			return rpctypes.ErrGRPCNoLeader
		}
		return f(&pb.ResponseHeader{ClusterId: s.h.w.etcd.cluster(), MemberId: m.id, Revision: max(s.h.w.etcd.revision, 1), RaftTerm: s.h.w.etcd.term}, m)
	})
}

func (s *etcdServer) list() []*pb.Member {
	var out []*pb.Member
	for _, m := range s.h.w.etcd.members {
		p := &pb.Member{ID: m.id, Name: m.name, PeerURLs: []string{m.peerURL}, IsLearner: m.learner}
		if m.name != "" {
			p.ClientURLs = []string{strings.Replace(m.peerURL, ":2380", ":2379", 1)}
		}
		out = append(out, p)
	}
	return out
}

func (s *etcdServer) Status(ctx context.Context, _ *pb.StatusRequest) (r *pb.StatusResponse, err error) {
	err = s.with(ctx, "status", false, false, func(head *pb.ResponseHeader, m *member) error {
		d := s.h.w.etcd.space.of(m.id)
		r = &pb.StatusResponse{Header: head, Version: s.h.EtcdVersion(), DbSize: d.size, DbSizeInUse: d.inUse, DbSizeQuota: s.h.w.etcd.space.most(),
			RaftTerm: head.RaftTerm, RaftIndex: 100, RaftAppliedIndex: 100, IsLearner: m.learner}
		if l := s.h.leader(); l != nil {
			r.Leader = l.id
		} else { // nobody can send it the writes that it has missed
			r.RaftIndex -= uint64(min(len(s.h.missed), 99))
			r.RaftAppliedIndex = r.RaftIndex
		}
		return nil
	})
	return r, err
}

func (s *etcdServer) MemberList(ctx context.Context, q *pb.MemberListRequest) (r *pb.MemberListResponse, err error) {
	err = s.with(ctx, "list", false, q.Linearizable, func(head *pb.ResponseHeader, _ *member) error {
		r = &pb.MemberListResponse{Header: head, Members: s.list()}
		return nil
	})
	return r, err
}

func (s *etcdServer) MemberAdd(ctx context.Context, q *pb.MemberAddRequest) (r *pb.MemberAddResponse, err error) {
	err = s.with(ctx, "add "+q.PeerURLs[0], true, true, func(head *pb.ResponseHeader, _ *member) error {
		e := &s.h.w.etcd
		for _, m := range e.members {
			if m.peerURL == q.PeerURLs[0] {
				return rpctypes.ErrGRPCPeerURLExist
			}
			if m.learner {
				s.h.w.accuse("a second learner was asked for")
				return rpctypes.ErrGRPCTooManyLearners
			}
		}
		if !s.h.w.settled() {
			return rpctypes.ErrGRPCUnhealthy
		}
		if !q.IsLearner {
			s.h.w.accuse("a voter was added at once")
		}
		e.next++
		e.revision++
		m := &member{id: e.next<<56 | 0x1122334455, peerURL: q.PeerURLs[0], learner: q.IsLearner}
		e.members = append(e.members, m)
		if e.space.pace != (Pace{}) {
			e.space.set(m.id, e.space.of(head.MemberId))
		}
		r = &pb.MemberAddResponse{Header: head, Member: &pb.Member{ID: m.id, PeerURLs: q.PeerURLs, IsLearner: true}, Members: s.list()}
		return nil
	})
	return r, err
}

func (s *etcdServer) MemberPromote(ctx context.Context, q *pb.MemberPromoteRequest) (r *pb.MemberPromoteResponse, err error) {
	err = s.with(ctx, "promote", true, true, func(head *pb.ResponseHeader, _ *member) error {
		for _, m := range s.h.w.etcd.members {
			if m.id != q.ID {
				continue
			}
			if !m.learner {
				return rpctypes.ErrGRPCMemberNotLearner
			}
			if h := s.h.w.at(m); m.name == "" || h == nil || h.serving() != m || h.cutOff() || s.h.cutOff() || h.Behind {
				return rpctypes.ErrGRPCLearnerNotReady
			}
			m.learner = false
			if h := s.h.w.at(m); !h.BacksOff {
				h.register() // its etcd now serves its API server
			}
			r = &pb.MemberPromoteResponse{Header: head, Members: s.list()}
			return nil
		}
		return rpctypes.ErrGRPCMemberNotFound
	})
	return r, err
}

func (s *etcdServer) MemberRemove(ctx context.Context, q *pb.MemberRemoveRequest) (r *pb.MemberRemoveResponse, err error) {
	err = s.with(ctx, "remove", true, true, func(head *pb.ResponseHeader, _ *member) error {
		e := &s.h.w.etcd
		i := slices.IndexFunc(e.members, func(m *member) bool { return m.id == q.ID })
		if i < 0 {
			return rpctypes.ErrGRPCMemberNotFound
		}
		if !e.members[i].learner && !slices.Contains(s.h.w.MayLeave, e.members[i].name) {
			s.h.w.accuse("the voter %s was removed", e.members[i].name)
		}
		e.members = slices.Delete(e.members, i, i+1)
		r = &pb.MemberRemoveResponse{Header: head, Members: s.list()}
		return nil
	})
	return r, err
}

func (s *etcdServer) MoveLeader(ctx context.Context, q *pb.MoveLeaderRequest) (r *pb.MoveLeaderResponse, err error) {
	err = s.with(ctx, "move leader", true, true, func(head *pb.ResponseHeader, m *member) error {
		e := &s.h.w.etcd
		if e.lead != m.id {
			return rpctypes.ErrGRPCNotLeader
		}
		up, _ := s.h.w.connectedVoters()
		if !slices.ContainsFunc(up, func(m *member) bool { return m.id == q.TargetID }) {
			return rpctypes.ErrGRPCBadLeaderTransferee
		}
		s.h.w.mayDrop()
		e.lead = q.TargetID
		e.term++
		r = &pb.MoveLeaderResponse{Header: head}
		return nil
	})
	return r, err
}

func (s *etcdServer) Range(ctx context.Context, q *pb.RangeRequest) (r *pb.RangeResponse, err error) {
	err = s.with(ctx, "read", false, !q.Serializable, func(head *pb.ResponseHeader, _ *member) error {
		r = &pb.RangeResponse{Header: head, Kvs: s.h.secretsBetween(ctx, q.Key, q.RangeEnd)}
		return nil
	})
	return r, err
}

func (s *etcdServer) Put(ctx context.Context, _ *pb.PutRequest) (r *pb.PutResponse, err error) {
	err = s.with(ctx, "probe", false, true, func(head *pb.ResponseHeader, _ *member) error {
		r = &pb.PutResponse{Header: head}
		return s.noSpace()
	})
	return r, err
}

func (s *etcdServer) LeaseGrant(ctx context.Context, q *pb.LeaseGrantRequest) (r *pb.LeaseGrantResponse, err error) {
	err = s.with(ctx, "lease", false, true, func(head *pb.ResponseHeader, _ *member) error {
		if err := s.noSpace(); err != nil {
			return err
		}
		s.h.w.etcd.leases++
		r = &pb.LeaseGrantResponse{Header: head, ID: time.Now().UnixNano(), TTL: q.TTL}
		return nil
	})
	return r, err
}

func (s *etcdServer) LeaseRevoke(ctx context.Context, _ *pb.LeaseRevokeRequest) (r *pb.LeaseRevokeResponse, err error) {
	err = s.with(ctx, "lease end", false, true, func(head *pb.ResponseHeader, _ *member) error { r = &pb.LeaseRevokeResponse{Header: head}; return nil })
	return r, err
}
