package status

import (
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/step/addons"
)

// Schema is the version of the JSON form of a Status. It increases when a field
// changes meaning or is removed, not when one is added.
const Schema = 1

// Status is the state of the cluster, as seen from all hosts at once.
type Status struct {
	Schema     int               `json:"schema"`
	Cluster    string            `json:"cluster"`
	At         time.Time         `json:"at"`
	Took       units.Seconds     `json:"tookSeconds"` // connecting included
	State      quorum.State      `json:"state"`       // overall: a PASS quorum with other problems is DEGRADED
	Quorum     quorum.Verdict    `json:"quorum"`
	Operations []quorum.Decision `json:"operations"`      // whether each membership operation is allowed now
	Zones      quorum.Zones      `json:"zones,omitempty"` // what the loss of each zone would leave now
	Endpoint   facts.Endpoint    `json:"endpoint"`
	Hosts      []facts.Host      `json:"hosts"`
	// DNS is nil when no API server answered, or the cluster has no Service kube-dns.
	DNS *clusterdns.Report `json:"dns,omitempty"`
	// Addons are those of the inventory. It is nil when no API server answered.
	Addons []addons.State `json:"addons,omitempty"`
	// Running lists the operations that hold host locks. There are several only while they
	// contend.
	Running   []facts.Running `json:"running,omitempty"`
	Leaders   []facts.Leader  `json:"leaders,omitempty"`
	LeaderErr string          `json:"leaderError,omitempty"`
	// Unfinished lists the operations that were interrupted, or wait for their second command.
	Unfinished []Unfinished `json:"unfinished,omitempty"`
	// Superseded is set if this inventory was applied once, and another one after it.
	Superseded *applied.Superseded `json:"superseded,omitempty"`
	// Unapplied names the inventory's version or settings that the cluster lacks, and the command that brings them.
	Unapplied string `json:"unapplied,omitempty"`
	// Causes explain the Problems, the likeliest first. It may be empty although there are problems.
	Causes []Cause `json:"causes"`
	// Problems make the State DEGRADED at least; Warnings do not. A sentence each.
	Problems []string `json:"problems"`
	Warnings []string `json:"warnings"`
	// Thresholds lists the crossed thresholds, including the quorum's.
	Thresholds []quorum.Crossing `json:"thresholds"`
	// Backups describes scheduled backups; nil if no master has the timer.
	Backups *judge.Backups `json:"scheduledBackups,omitempty"`
	// MovedAside lists the data that verbs have left on the nodes, and that the cluster does not use.
	MovedAside []MovedAside `json:"movedAside,omitempty"`
	// ChangeLog is the newest safe change on the masters, and at each destination; nil without spec.backup.log.
	ChangeLog []judge.SafeChange `json:"changeLog,omitempty"`
	// Changes lists what changed since the previous round, if any.
	Changes []Change `json:"changes,omitempty"`
	// LinkRoundTrip is the round trip from this machine to the hosts. It is set only if the link is slow.
	LinkRoundTrip units.Seconds `json:"linkRoundTripSeconds,omitempty"`

	details facts.Details
}

// Change is a difference between two consecutive status reports.
type Change struct {
	What string `json:"what"` // "cp-2 etcd", "quorum", "leader"
	From string `json:"from"` // "" if it is new
	To   string `json:"to"`
}

// String reads "cp-2 etcd: healthy -> dead".
func (c Change) String() string {
	dash := func(s string) string {
		if s == "" {
			return "-"
		}
		return s
	}
	return c.What + ": " + dash(c.From) + " -> " + dash(c.To)
}
