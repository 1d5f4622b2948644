package sim

import (
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// database holds the sizes of one member's database, in bytes.
type database struct{ size, inUse int64 }

// Default sizes, which Bloat overrides.
const (
	plainSize  = 1 << 20
	plainInUse = plainSize / 2
	plainQuota = 8 << 30
)

// space models etcd's database sizes, quota and alarms.
type space struct {
	dbs   map[uint64]database // by member
	quota int64               // 0: plainQuota
	full  []uint64            // members with a NOSPACE alarm
	kept  int64               // what a compaction cannot free; 0: plainInUse
	pace  Pace
	other uint64 // a member with a CORRUPT alarm
}

func (s space) clone() space {
	s.dbs, s.full = maps.Clone(s.dbs), slices.Clone(s.full)
	return s
}

func (s space) of(id uint64) database {
	if d, ok := s.dbs[id]; ok {
		return d
	}
	return database{plainSize, plainInUse}
}

func (s space) most() int64 {
	if s.quota > 0 {
		return s.quota
	}
	return plainQuota
}

// overQuota returns the voters whose next write would raise an alarm. A member that is down raises none.
func (w *World) overQuota() []*member {
	voting, _ := w.connectedVoters()
	return slices.DeleteFunc(voting, func(m *member) bool { return w.etcd.space.of(m.id).size < w.etcd.space.most() })
}

// exceeded reports whether the next write fails, because an alarm is active or would be raised.
func (w *World) exceeded() bool { return len(w.etcd.space.full) > 0 || len(w.overQuota()) > 0 }

// restored returns the state that new members inherit from a snapshot: its size and the old
// members' alarms.
func (s space) restored(members []*member) space {
	size := database{plainSize, plainInUse}
	for _, d := range s.dbs {
		if d.size > size.size {
			size = d
		}
	}
	s = s.clone()
	s.dbs = map[uint64]database{}
	for _, m := range members {
		s.dbs[m.id] = size
	}
	return s
}

// quotaIn returns etcd's quota from a kubeadm configuration.
func (h *Host) quotaIn(config string) int64 {
	found := quotaArgument.FindSubmatch(h.Files[config].Content)
	if found == nil {
		return 0
	}
	n, _ := strconv.ParseInt(string(found[1]), 10, 64)
	return n
}

var quotaArgument = regexp.MustCompile(`name: quota-backend-bytes\s+value: "(\d+)"`)

// Bloat sets every database's size, the part in use, the part that survives compaction, and the
// quota, all in bytes. The members on the alarmed hosts raise NOSPACE.
func (w *World) Bloat(size, inUse, kept, quota int64, alarmed ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.etcd.revision++ // something was written
	w.etcd.space = space{dbs: map[uint64]database{}, quota: quota, kept: kept, pace: w.etcd.space.pace}
	for _, m := range w.etcd.members {
		w.etcd.space.dbs[m.id] = database{size, inUse}
		if slices.Contains(alarmed, m.name) {
			w.etcd.space.full = append(w.etcd.space.full, m.id)
		}
	}
}

// Corrupt raises a CORRUPT alarm for the member on a host.
func (w *World) Corrupt(host string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.etcd.members {
		if m.name == host {
			w.etcd.space.other = m.id
		}
	}
}

// Databases returns the database sizes in bytes, by host.
func (w *World) Databases() map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	sizes := map[string]int64{}
	for _, m := range w.etcd.members {
		sizes[m.name] = w.etcd.space.of(m.id).size
	}
	return sizes
}

// Alarms returns the number of active alarms.
func (w *World) Alarms() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.etcd.space.full)
}

// Leader returns the host of etcd's leader, or "".
func (w *World) Leader() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m := w.leader(); m != nil {
		return m.name
	}
	return ""
}

func (s *etcdServer) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (r *pb.DefragmentResponse, err error) {
	err = s.with(ctx, "defragment", true, false, func(head *pb.ResponseHeader, m *member) error {
		w := s.h.w
		// Under an alarm no write can be lost, and no repair could bring the other members back.
		if up, _ := w.connectedVoters(); len(w.etcd.space.full) == 0 || len(up) == len(w.etcd.members) {
			s.judgeDefragmentation(m)
		}
		d := w.etcd.space.of(m.id)
		w.etcd.space.set(m.id, database{d.inUse, d.inUse})
		r = &pb.DefragmentResponse{Header: head}
		return nil
	})
	if err == nil {
		err = s.h.rewrite(ctx)
	}
	return r, err
}

func (s *etcdServer) judgeDefragmentation(m *member) {
	w := s.h.w
	up, voters := w.connectedVoters()
	if len(up) < voters {
		w.accuse("%s was defragmented while a voter was away", m.name)
	}
	// A master's timer can neither drain it, nor move leadership without a failed write. It sends its clients away instead.
	if s.h.clientsSentAway {
		s.h.clientsSentAway = false
		return
	}
	// Under an alarm, the timer keeps the API server: a new one may need a write to become ready.
	if l := s.h.holder; len(w.etcd.space.full) > 0 && l != nil && strings.HasSuffix(l.who.Command, "(defragments etcd)") {
		return
	}
	const blocksForSeconds = 256 << 20
	if w.etcd.space.of(m.id).inUse > blocksForSeconds && s.h.apiUp() && !w.exceeded() {
		w.accuse("%s was defragmented for seconds while its API server kept its clients", m.name)
	}
	if voters > 1 && w.leader() == m {
		w.accuse("%s was defragmented while it led", m.name)
	}
	local := s.h.active(haproxyUnit) && !s.h.keepalived() // such balancers are never drained
	onMasters := slices.ContainsFunc(up, func(m *member) bool { return w.at(m).Files[haproxyConfig].Content != nil })
	sick := slices.ContainsFunc(up, func(m *member) bool {
		h := w.at(m)
		return !h.apiUp() || onMasters && !h.active(haproxyUnit)
	})
	alone := (voters < 3 || sick) && len(w.etcd.space.full) > 0 // no drain could succeed, and no API server takes writes
	if s.h.apiUp() && !w.out(m.name) && !local && !alone && slices.ContainsFunc(w.sorted(), func(h *Host) bool { return h.active(haproxyUnit) }) {
		w.accuse("%s was defragmented while balancers sent it clients", m.name)
	}
}

func (s *space) set(id uint64, d database) {
	if s.dbs == nil {
		s.dbs = map[uint64]database{}
	}
	s.dbs[id] = d
}

func (s *etcdServer) Compact(ctx context.Context, q *pb.CompactionRequest) (r *pb.CompactionResponse, err error) {
	err = s.with(ctx, "compact", true, true, func(head *pb.ResponseHeader, _ *member) error {
		e := &s.h.w.etcd
		switch {
		case q.Revision > e.revision:
			return rpctypes.ErrGRPCFutureRev
		case q.Revision <= e.compacted:
			return rpctypes.ErrGRPCCompacted
		}
		e.compacted = q.Revision
		for _, m := range e.members {
			d := e.space.of(m.id)
			kept := e.space.kept
			if kept == 0 {
				kept = plainInUse
			}
			e.space.set(m.id, database{d.size, min(d.inUse, kept)})
		}
		r = &pb.CompactionResponse{Header: head}
		return nil
	})
	return r, err
}

// Alarm lists or disarms alarms. If the database is still full, the next write would raise the
// alarm again.
func (s *etcdServer) Alarm(ctx context.Context, q *pb.AlarmRequest) (r *pb.AlarmResponse, err error) {
	what, writes := "alarms", false
	if q.Action == pb.AlarmRequest_DEACTIVATE {
		what, writes = "disarm", true
	}
	err = s.with(ctx, what, writes, true, func(head *pb.ResponseHeader, _ *member) error {
		r = &pb.AlarmResponse{Header: head}
		full := &s.h.w.etcd.space.full
		if q.Action == pb.AlarmRequest_DEACTIVATE {
			for _, m := range s.h.w.overQuota() {
				s.h.w.accuse("an alarm was taken back with the database of %s full", m.name)
			}
			if q.Alarm != pb.AlarmType_NOSPACE {
				s.h.w.accuse("a %s alarm was taken back", q.Alarm)
			}
			*full = slices.DeleteFunc(*full, func(id uint64) bool { return id == q.MemberID })
			return nil
		}
		for _, id := range *full {
			r.Alarms = append(r.Alarms, &pb.AlarmMember{MemberID: id, Alarm: pb.AlarmType_NOSPACE})
		}
		if other := s.h.w.etcd.space.other; other != 0 {
			r.Alarms = append(r.Alarms, &pb.AlarmMember{MemberID: other, Alarm: pb.AlarmType_CORRUPT})
		}
		return nil
	})
	return r, err
}

// noSpace is the answer to a write while an alarm is raised.
func (s *etcdServer) noSpace() error {
	if len(s.h.w.etcd.space.full) > 0 {
		return rpctypes.ErrGRPCNoSpace
	}
	return nil
}

// needsSpace reports whether a NOSPACE alarm blocks an API request. Deletions still succeed.
func needsSpace(r *http.Request) bool {
	return r.Method != http.MethodGet && r.Method != http.MethodDelete && r.URL.Query().Get("dryRun") == ""
}

// RestartAPIServerGracefully fakes controlplane/graceful_shutdown.sh. The kubelet starts a new API server at once.
func (h *Host) RestartAPIServerGracefully([]string) []func() error {
	return []func() error{func() error {
		h.clientsSentAway, h.APIServerAge = true, 0
		return nil
	}}
}
