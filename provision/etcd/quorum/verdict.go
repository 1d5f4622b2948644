package quorum

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// State is the verdict in one word.
type State string

const (
	// Pass: quorum survives the loss of a voter, and there are no ghosts, learners, unstarted
	// members or alarms.
	Pass     State = "PASS"
	Degraded State = "DEGRADED"  // quorum, but not Pass
	NoQuorum State = "NO QUORUM" // quorum is proven lost
	Split    State = "SPLIT"     // cluster IDs, lists, leaders or data disagree
	Unknown  State = "UNKNOWN"   // quorum is neither proven nor proven lost
)

// HasQuorum says whether quorum was proven.
func (s State) HasQuorum() bool { return s == Pass || s == Degraded }

// Role is what a member is in the cluster.
type Role string

const (
	Voter   Role = "voter"
	Learner Role = "learner"
	NoRole  Role = "" // not in the member list
)

// MemberState is the health of one member.
type MemberState string

const (
	MemberHealthy     MemberState = "healthy"
	MemberLearner     MemberState = "learner"     // caught up; no vote yet
	MemberLagging     MemberState = "lagging"     // has not applied what the leader had
	MemberIsolated    MemberState = "isolated"    // answers, but without the majority's leader
	MemberDiverged    MemberState = "diverged"    // its list or its data differ
	MemberAlarm       MemberState = "alarm"       // an alarm is raised for it
	MemberFailing     MemberState = "failing"     // answers, but a local read fails
	MemberLate        MemberState = "late"        // some requests timed out, which proves nothing
	MemberUnverified  MemberState = "unverified"  // its port is open, but TLS or the request failed
	MemberHung        MemberState = "hung"        // its port is open, no answer comes
	MemberDead        MemberState = "dead"        // from every vantage point
	MemberUnreachable MemberState = "unreachable" // by us; no other vantage point to confirm it
	MemberUnnamed     MemberState = "unnamed"     // added, never started
	MemberForeign     MemberState = "foreign"     // wrong cluster ID or member ID
	MemberAbsent      MemberState = "absent"      // the inventory has the host, the list has no member there
)

// Member is one row of the verdict.
type Member struct {
	ID      MemberID `json:"id"`
	Name    string   `json:"name"`           // of its host; etcd's name where no host fits
	Host    string   `json:"host,omitempty"` // in the inventory; empty for a ghost
	PeerURL string   `json:"peerURL"`
	Role    Role     `json:"role"`
	Leader  bool     `json:"leader,omitempty"`
	Ghost   bool     `json:"ghost,omitempty"` // listed, but no inventory host has its peer URL
	// MovedTo is set for a ghost whose name is that of a host with another peer URL, and no member there.
	MovedTo string      `json:"movedTo,omitempty"`
	Unnamed bool        `json:"unnamed,omitempty"`
	State   MemberState `json:"state"`
	Healthy bool        `json:"healthy"` // counted in Healthy (voters), or caught up (learners)
	// HostDown says that our own connection to the host failed too.
	HostDown     bool          `json:"hostDown,omitempty"`
	Via          string        `json:"via,omitempty"`
	DeadFor      units.Seconds `json:"deadForSeconds,omitempty"`
	RaftIndex    uint64        `json:"raftIndex,omitempty"`
	AppliedIndex uint64        `json:"appliedIndex,omitempty"`
	DBSize       int64         `json:"dbSize,omitempty"`
	DBInUse      int64         `json:"dbInUse,omitempty"`
	DBQuota      int64         `json:"dbQuota,omitempty"`
	Version      string        `json:"version,omitempty"`
	Latency      units.Seconds `json:"latencySeconds,omitempty"` // of the linearizable read
	FsyncP99     units.Seconds `json:"fsyncP99Seconds,omitempty"`
	Why          string        `json:"why,omitempty"`
	// Inputs is the raw data behind the row; nil unless requested and probed.
	Inputs *View `json:"inputs,omitempty"`

	// ServesOther means that its etcd answers clients for another cluster.
	ServesOther bool `json:"servesOther,omitempty"`
}

// LargestDatabase is the size of the largest database among the members that answered, in bytes.
func (v Verdict) LargestDatabase() (bytes int64) {
	for _, m := range v.Members {
		bytes = max(bytes, m.DBSize)
	}
	return bytes
}

// Numbers are the quorum arithmetic. Quorum is a majority of all voters, never of the
// healthy ones: that would allow a restart with 3 of 5 healthy.
type Numbers struct {
	Voters   int `json:"voters"`
	Quorum   int `json:"quorum"`
	Healthy  int `json:"healthy"`
	CanLose  int `json:"canLose"` // below 0 without quorum
	Learners int `json:"learners"`
	Unnamed  int `json:"unnamed"`
}

func numbers(voters, healthy, learners, unnamed int) Numbers {
	q := voters/2 + 1
	return Numbers{Voters: voters, Quorum: q, Healthy: healthy, CanLose: healthy - q, Learners: learners, Unnamed: unnamed}
}

// Holds says that the healthy voters are a quorum of all voters.
func (n Numbers) Holds() bool { return n.Voters > 0 && n.Healthy >= n.Quorum }

// String is the arithmetic as the user reads it.
func (n Numbers) String() string {
	s := fmt.Sprintf("voters %d  quorum %d  healthy %d  can lose %d", n.Voters, n.Quorum, n.Healthy, max(n.CanLose, 0))
	if n.Learners > 0 {
		s += fmt.Sprintf("  learners %d", n.Learners)
	}
	if n.Unnamed > 0 {
		s += fmt.Sprintf("  unnamed %d", n.Unnamed)
	}
	return s
}

// Verdict is the judgement of one observation.
type Verdict struct {
	Title      string    `json:"title,omitempty"` // what is being done; set by the caller
	At         time.Time `json:"at"`
	State      State     `json:"state"`
	Reasons    []string  `json:"reasons,omitempty"` // why it is not PASS
	ClusterID  MemberID  `json:"clusterID"`
	LeaderID   MemberID  `json:"leaderID"`
	LeaderName string    `json:"leader,omitempty"`
	Term       uint64    `json:"term"`
	Version    string    `json:"version,omitempty"` // the lowest among the members
	Numbers    `json:"numbers"`
	// Proven says that the member list was read through quorum.
	Proven   bool     `json:"proven"`
	Members  []Member `json:"members"`
	Alarms   []Alarm  `json:"alarms,omitempty"`
	Write    *Write   `json:"write,omitempty"` // nil: none was tried
	Warnings []string `json:"warnings,omitempty"`
	// Crossed are the thresholds that were crossed.
	Crossed []Crossing `json:"thresholds,omitempty"`
	// StableFor is how long leader and term have been the same over
	// consecutive samples, this one included.
	StableFor units.Seconds `json:"stableForSeconds"`
	// Disagrees are keys of disagreements that one more sample must confirm
	// or clear; see Sample.
	Disagrees []string `json:"disagrees,omitempty"`
}

// MayBeChanging reports whether another probe may soon differ: members disagree, one lags,
// or enough answer to elect a leader.
func (v Verdict) MayBeChanging() bool {
	answering := v.only(func(m Member) bool { return m.Role == Voter && m.Version != "" })
	switch v.State {
	case Pass, Split:
		return false
	case Degraded:
		return len(v.Disagrees) > 0 || slices.ContainsFunc(v.Members, func(m Member) bool { return m.Role == Voter && m.State == MemberLagging })
	case NoQuorum:
		return len(answering) >= v.Quorum
	default:
		return true
	}
}

// Sample is what later observations need to know of this one.
func (v Verdict) Sample() Sample {
	return Sample{At: v.At, Leader: v.LeaderID, Term: v.Term, Disagrees: v.Disagrees}
}

// Find returns the row with the given ID, or else with the given peer URL.
func (v Verdict) Find(id MemberID, peerURL string) (Member, bool) {
	for _, m := range v.Members {
		if id != 0 && m.ID == id || id == 0 && peerURL != "" && sameURL(m.PeerURL, peerURL) {
			return m, true
		}
	}
	return Member{}, false
}

// nameOf is the name of the member's host, or its ID where it has no row.
func (v Verdict) nameOf(id MemberID) string {
	if m, ok := v.Find(id, ""); ok {
		return m.Name
	}
	return id.String()
}

// unhealthyVoters names the voters that are not healthy, with their states.
func (v Verdict) unhealthyVoters() string {
	var s []string
	for _, m := range v.Members {
		if m.Role == Voter && !m.Healthy {
			s = append(s, m.Name+" "+string(m.State))
		}
	}
	return strings.Join(s, ", ")
}

// alarmed counts the voters that an alarm keeps from being healthy.
func (v Verdict) alarmed() int {
	return len(v.only(func(m Member) bool { return m.Role == Voter && m.State == MemberAlarm }))
}

// only returns the rows that match keep.
func (v Verdict) only(keep func(Member) bool) []Member {
	var out []Member
	for _, m := range v.Members {
		if keep(m) {
			out = append(out, m)
		}
	}
	return out
}

// Crossing is a threshold that was crossed.
type Crossing struct {
	Subject string  `json:"subject"` // a host, a member, or "cluster"
	What    string  `json:"what"`
	Value   float64 `json:"value"`
	Unit    string  `json:"unit"` // "seconds" or "ratio"
	Warn    float64 `json:"warn"`
	Refuse  float64 `json:"refuse,omitempty"` // 0: it only warns
	// Refuses says that Refuse was crossed too.
	Refuses bool   `json:"refuses,omitempty"`
	Text    string `json:"text"`
}
