package status

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// MembersSchema is the JSON schema version of EtcdMembers. It increases when a field is
// removed or changes meaning, but not for new fields.
const MembersSchema = 1

// EtcdMembers reports the current state of etcd's members.
type EtcdMembers struct {
	Schema  int            `json:"schema"`
	Cluster string         `json:"cluster"`
	At      time.Time      `json:"at"`
	Took    units.Seconds  `json:"tookSeconds"` // includes connecting
	State   quorum.State   `json:"state"`
	Reasons []string       `json:"reasons,omitempty"` // why it is not PASS
	Leader  string         `json:"leader,omitempty"`  // host name
	Term    uint64         `json:"term"`
	Members []EtcdMember   `json:"members"`
	Alarms  []EtcdAlarm    `json:"alarms"`
	Quorum  quorum.Numbers `json:"numbers"`
}

// EtcdMember is one member, or a host where one is missing (its role is "").
type EtcdMember struct {
	ID      quorum.MemberID    `json:"id"`
	Name    string             `json:"name"`           // host name, or etcd's member name if no host matches
	Host    string             `json:"host,omitempty"` // empty if no inventory host matches
	PeerURL string             `json:"peerURL"`
	Role    quorum.Role        `json:"role"`
	Leader  bool               `json:"leader"`
	State   quorum.MemberState `json:"state"`
	Healthy bool               `json:"healthy"`
	Version string             `json:"version,omitempty"`
	DBSize  int64              `json:"dbSize"`  // bytes; 0: it did not answer
	DBInUse int64              `json:"dbInUse"` // bytes that hold data; defragmenting frees the rest
	DBQuota int64              `json:"dbQuota"` // bytes; 0: not reported
	// Behind is the highest raft index of any reachable member minus this one's applied index.
	Behind uint64   `json:"behind"`
	Alarms []string `json:"alarms,omitempty"`
	Why    string   `json:"why,omitempty"`
}

// EtcdAlarm is an alarm with its member.
type EtcdAlarm struct {
	Member quorum.MemberID `json:"member"`
	Host   string          `json:"host,omitempty"`
	Kind   string          `json:"kind"`   // NOSPACE, CORRUPT
	Remedy string          `json:"remedy"` // what to do
}

// ListEtcdMembers queries etcd on each master directly. It is read-only and needs neither
// the API nor quorum.
func ListEtcdMembers(ctx context.Context, s *session.Session) EtcdMembers {
	began := s.RoundStart()
	looking, enough := context.WithDeadline(ctx, s.RoundDeadline(began, timing.StatusEtcdBudget))
	defer enough()
	all := membersReport(s.Etcd.ProbeSettled(looking, etcd.Options{ReadOnly: true}))
	all.Cluster, all.At, all.Took = s.Cluster.Metadata.Name, began.UTC(), units.Seconds(time.Since(began).Round(time.Millisecond))
	return all
}

func membersReport(v quorum.Verdict) EtcdMembers {
	all := EtcdMembers{Schema: MembersSchema, State: v.State, Reasons: v.Reasons, Leader: v.LeaderName, Term: v.Term, Quorum: v.Numbers, Members: []EtcdMember{}, Alarms: []EtcdAlarm{}}
	var most uint64
	for _, m := range v.Members {
		most = max(most, m.RaftIndex)
	}
	for _, m := range v.Members {
		row := EtcdMember{ID: m.ID, Name: m.Name, Host: m.Host, PeerURL: m.PeerURL, Role: m.Role, Leader: m.Leader, State: m.State, Healthy: m.Healthy,
			Version: m.Version, DBSize: m.DBSize, DBInUse: m.DBInUse, DBQuota: m.DBQuota, Why: m.Why}
		if m.Version != "" { // it answers
			row.Behind = most - min(most, m.AppliedIndex)
		}
		for _, a := range v.Alarms {
			if a.Member == m.ID {
				row.Alarms = append(row.Alarms, a.Kind)
			}
		}
		all.Members = append(all.Members, row)
	}
	for _, a := range v.Alarms {
		m, _ := v.Find(a.Member, "")
		all.Alarms = append(all.Alarms, EtcdAlarm{Member: a.Member, Host: m.Host, Kind: a.Kind, Remedy: alarmRemedies[a.Kind]})
	}
	return all
}

// alarmRemedies maps each alarm kind to its fix.
var alarmRemedies = map[string]string{
	quorum.KindNoSpace: "delete what is not needed, then ha-install etcd alarms disarm INVENTORY",
	quorum.KindCorrupt: "its data differs from the other members': stop its etcd, and ha-install replace INVENTORY HOST",
}
