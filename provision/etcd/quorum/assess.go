package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/units"
)

// Assess turns an observation into a verdict. It is a pure function. A voter that was not
// seen counts as lost.
func Assess(o Observation) Verdict {
	a := newAssessment(o)
	a.members()
	a.count()
	a.hashes()
	a.state()
	a.stability()
	a.warn()
	if o.Inputs {
		for i := range a.v.Members {
			a.v.Members[i].Inputs = a.seen[i]
		}
	}
	return a.v
}

// assessment is the working state of Assess.
type assessment struct {
	o Observation
	v Verdict

	main    []*View // views of the cluster, as opposed to foreign ones
	list    []Listed
	matched []*View // views already matched to a listed member
	seen    []*View // by row of the verdict; nil if not probed
	atStart uint64  // what the leader had applied, at least, when the observation began

	split   []string // definite: SPLIT
	pending []string // SPLIT when an earlier sample saw the same, UNKNOWN until then
}

func newAssessment(o Observation) *assessment {
	o.Views = withoutEchoes(o.Views)
	a := &assessment{o: o, v: Verdict{At: o.At, Alarms: o.Alarms, Write: o.Write}}
	a.chooseCluster()
	a.chooseLeader()
	a.chooseList()
	return a
}

// chooseCluster picks the cluster ID with the most linearizable reads, then the one with
// the most answering members, and then the one with the highest revision.
func (a *assessment) chooseCluster() {
	groups := map[MemberID][]*View{}
	var ids []MemberID
	for i := range a.o.Views {
		if v := &a.o.Views[i]; v.Last != nil {
			if groups[v.Last.ClusterID] == nil {
				ids = append(ids, v.Last.ClusterID)
			}
			groups[v.Last.ClusterID] = append(groups[v.Last.ClusterID], v)
		}
	}
	quorate := func(id MemberID) int {
		n := 0
		for _, v := range groups[id] {
			if v.Linearizable.OK() {
				n++
			}
		}
		return n
	}
	revision := func(id MemberID) int64 {
		return slices.MaxFunc(groups[id], func(x, y *View) int { return cmp.Compare(x.Last.Revision, y.Last.Revision) }).Last.Revision
	}
	slices.SortFunc(ids, func(x, y MemberID) int {
		return cmp.Or(cmp.Compare(quorate(y), quorate(x)), cmp.Compare(len(groups[y]), len(groups[x])),
			cmp.Compare(revision(y), revision(x)), cmp.Compare(x, y))
	})
	if len(ids) > 0 {
		a.v.ClusterID, a.main = ids[0], groups[ids[0]]
	}
}

// chooseLeader picks the leader that most members report, and the highest term among them.
// Status reports the term of a member's last applied entry, which may lag.
func (a *assessment) chooseLeader() {
	votes, terms := map[MemberID]int{}, map[MemberID]uint64{}
	for _, v := range a.main {
		if l := v.Last.Leader; l != 0 && !v.Last.Learner {
			votes[l]++
			terms[l] = max(terms[l], v.Last.Term)
		}
	}
	var best MemberID
	for l, n := range votes {
		if n > votes[best] || n == votes[best] && (terms[l] > terms[best] || terms[l] == terms[best] && l > best) {
			best = l
		}
	}
	a.v.LeaderID, a.v.Term = best, terms[best]
	if best == 0 {
		return
	}
	for _, v := range a.main {
		switch {
		case v.First == nil || v.Last.Leader != best:
		case v.First.MemberID == best:
			a.atStart = v.First.AppliedIndex
			return
		default: // a leader that was not seen had at least what its followers had
			a.atStart = max(a.atStart, v.First.AppliedIndex)
		}
	}
}

// chooseList prefers a linearizable member list from a member that follows the majority's
// leader. It falls back to the most advanced local list, then to the inventory. Neither
// proves quorum.
func (a *assessment) chooseList() {
	var local *View
	for _, v := range a.main {
		if v.Last.Leader != a.v.LeaderID || a.v.LeaderID == 0 {
			continue
		}
		if v.Agreed != nil && (a.list == nil || v.Last.MemberID == a.v.LeaderID) {
			a.list, a.v.Proven = v.Agreed, true
		}
	}
	if a.v.Proven {
		return
	}
	for _, v := range a.main {
		if v.Local != nil && (local == nil || v.Last.Term > local.Last.Term ||
			v.Last.Term == local.Last.Term && v.Last.AppliedIndex > local.Last.AppliedIndex) {
			local = v
		}
	}
	if local != nil {
		a.list = local.Local
		return
	}
	for _, h := range a.o.Hosts {
		a.list = append(a.list, Listed{Name: h.Name, PeerURLs: []string{h.PeerURL}})
	}
}

// members builds the rows: listed members in inventory order, then ghosts, then hosts
// without a member.
func (a *assessment) members() {
	order := func(m Listed) int {
		i := slices.IndexFunc(a.o.Hosts, func(h Host) bool { return HasURL(m.PeerURLs, h.PeerURL) })
		if i < 0 {
			return len(a.o.Hosts)
		}
		return i
	}
	list := slices.Clone(a.list)
	slices.SortStableFunc(list, func(x, y Listed) int { return cmp.Compare(order(x), order(y)) })
	views := make([]*View, len(list))
	for i, m := range list { // match all views first, so that none is used twice
		views[i] = a.viewOf(m)
	}
	for i, m := range list {
		a.v.Members, a.seen = append(a.v.Members, a.row(m, views[i])), append(a.seen, views[i])
	}
	for i := range a.o.Views {
		if v := &a.o.Views[i]; !slices.Contains(a.matched, v) {
			a.v.Members, a.seen = append(a.v.Members, a.stray(v)), append(a.seen, v)
		}
	}
	for _, m := range a.v.Members {
		if m.Leader {
			a.v.LeaderName = m.Name
		}
	}
}

// viewOf matches a listed member to a view, by peer URL or else by member ID.
func (a *assessment) viewOf(m Listed) *View {
	for i := range a.o.Views {
		if v := &a.o.Views[i]; !slices.Contains(a.matched, v) && HasURL(m.PeerURLs, v.PeerURL) {
			a.matched = append(a.matched, v)
			return v
		}
	}
	for i := range a.o.Views {
		v := &a.o.Views[i]
		if v.Last != nil && v.Last.MemberID == m.ID && m.ID != 0 && v.Last.ClusterID == a.v.ClusterID && !slices.Contains(a.matched, v) {
			a.matched = append(a.matched, v)
			return v
		}
	}
	return nil
}

// row judges one listed member.
func (a *assessment) row(l Listed, v *View) Member {
	m := Member{ID: l.ID, Role: Voter, Ghost: true, Unnamed: l.Name == "", Leader: l.ID != 0 && l.ID == a.v.LeaderID}
	if l.Learner {
		m.Role = Learner
	}
	if len(l.PeerURLs) > 0 {
		m.PeerURL = l.PeerURLs[0]
	}
	for _, h := range a.o.Hosts {
		if HasURL(l.PeerURLs, h.PeerURL) {
			m.Ghost, m.Host, m.Name = false, h.Name, h.Name
		}
	}
	if m.Ghost {
		m.Name, m.MovedTo = cmp.Or(l.Name, "(unnamed)"), a.newPeerURL(l.Name)
	}
	a.fill(&m, v)
	m.State, m.Why = a.judge(m, l, v)
	m.Healthy = m.State == MemberHealthy || m.State == MemberLearner
	if m.Healthy && v.Via != "" {
		m.Why = fmt.Sprintf("%s; answers through %s", OwnFailure(v), v.Via)
	}
	if m.Ghost {
		m.Why = strings.TrimSuffix(fmt.Sprintf("ghost: %s; %s", m.GhostText(), m.Why), "; ")
	}
	return m
}

// newPeerURL returns the peer URL of the host with that name, unless a member is listed there.
func (a *assessment) newPeerURL(name string) string {
	for _, h := range a.o.Hosts {
		if h.Name == name && !slices.ContainsFunc(a.list, func(l Listed) bool { return HasURL(l.PeerURLs, h.PeerURL) }) {
			return h.PeerURL
		}
	}
	return ""
}

// GhostText says why no host fits a ghost.
func (m Member) GhostText() string {
	if m.MovedTo != "" {
		return fmt.Sprintf("%s has a new address: etcd knows it at %s, the inventory says %s", m.Name, m.PeerURL, m.MovedTo)
	}
	return fmt.Sprintf("member %s at %s is on no host of the inventory", m.ID, m.PeerURL)
}

// fill copies the figures of a view into a row.
func (a *assessment) fill(m *Member, v *View) {
	if v == nil {
		return
	}
	m.Via = v.Via
	m.HostDown = ownHostDown(v)
	if !v.DownSince.IsZero() {
		m.DeadFor = units.Seconds(a.o.At.Sub(v.DownSince))
	}
	if v.Last == nil {
		return
	}
	m.ServesOther = v.Last.ClusterID != a.v.ClusterID || a.leadsAlone(v)
	m.RaftIndex, m.AppliedIndex = v.Last.RaftIndex, v.Last.AppliedIndex
	m.DBSize, m.DBInUse, m.DBQuota = v.Last.DBSize, v.Last.DBInUse, v.Last.DBQuota
	m.Version, m.FsyncP99 = v.Last.Version, v.FsyncP99
	if v.Linearizable.OK() {
		m.Latency = v.Linearizable.Latency
	}
}

// stray builds the row of a host or address that is not in the member list.
func (a *assessment) stray(v *View) Member {
	m := Member{Name: cmp.Or(v.Host, v.PeerURL), Host: v.Host, PeerURL: v.PeerURL, Role: NoRole}
	a.fill(&m, v)
	m.DeadFor = 0
	if why := a.foreignData(v); why != "" {
		m.State, m.Why = MemberForeign, why
		return m
	}
	if v.Last == nil {
		m.State, m.Why = MemberAbsent, "not in the member list"
		return m
	}
	m.ID = v.Last.MemberID
	m.State = MemberForeign
	if v.Last.ClusterID != a.v.ClusterID {
		m.Why = fmt.Sprintf("serves another cluster, %s", v.Last.ClusterID)
		a.split = append(a.split, fmt.Sprintf("%s serves cluster %s, the cluster is %s", m.Name, v.Last.ClusterID, a.v.ClusterID))
		return m
	}
	if slices.ContainsFunc(a.v.Members, func(listed Member) bool { return listed.ID == m.ID && listed.MovedTo == v.PeerURL }) {
		m.Why = fmt.Sprintf("answers as member %s, which is listed at its old address", m.ID)
		return m
	}
	m.Why = fmt.Sprintf("answers as member %s, which is not in the list", m.ID)
	a.disagree("stray:"+m.Name+":"+m.ID.String(), m.Name+" "+m.Why)
	return m
}

// disagree records a disagreement that becomes SPLIT if it lasts. Members may differ
// briefly after a membership change or an election.
func (a *assessment) disagree(key, text string) {
	a.v.Disagrees = append(a.v.Disagrees, key)
	for _, s := range a.o.History {
		if age := a.o.At.Sub(s.At); age >= ElectionTimeout && age <= SampleLifetime && slices.Contains(s.Disagrees, key) {
			a.split = append(a.split, text)
			return
		}
	}
	a.pending = append(a.pending, text)
}
