package provision

import (
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/etcd"
)

// RecoverWay is how a cluster without quorum comes back.
type RecoverWay string

// The ways, in order of increasing data loss.
const (
	WayNone      RecoverWay = ""           // quorum holds and includes every reachable master
	WayFinish    RecoverWay = "finish"     // resume an interrupted recovery
	WayClean     RecoverWay = "clean"      // reset returned members of the old cluster
	WayJoin      RecoverWay = "join"       // quorum holds, and bare masters wait to join
	WayBringBack RecoverWay = "bring-back" // start the members that are only stopped; nothing is lost
	WaySurvivor  RecoverWay = "survivor"   // rebuild the cluster from the most advanced member
	WayBackup    RecoverWay = "backup"     // rebuild it from the intact backup with the highest revision
)

// recoverSeen is the observed state of one master.
type recoverSeen struct {
	name string
	away bool // it cannot be reached
	// A bare host has no cluster state. lacks names a required file that a marked master is
	// missing, or is "".
	bare    bool
	lacks   string
	data    bool // it has an etcd data directory
	foreign bool // that data comes from an abandoned restore
	kept    bool // the data from before that restore is moved aside
	// returned means that it has old data, and the cluster was rebuilt without it.
	returned bool
	answers  bool          // its etcd answers
	read     bool          // it has an offline snapshot instead
	revision int64         // from etcd or the offline snapshot
	cluster  etcd.MemberID // etcd cluster ID
}

// String describes the state for the operator.
func (s recoverSeen) String() string {
	switch {
	case s.away:
		return "cannot be reached"
	case s.bare:
		return "bare"
	case s.returned:
		if s.answers {
			return fmt.Sprintf("has data of the old cluster, %s, revision %d; it cannot join with that data", s.cluster, s.revision)
		}
		return "has data of the old cluster; it cannot join with that data"
	case s.lacks != "":
		return "incomplete: it has no " + s.lacks
	case s.kept:
		return "its data was moved aside and still exists"
	case s.foreign:
		return "its data is gone; it only has data from an abandoned restore"
	case s.answers && s.revision > 0:
		return fmt.Sprintf("its etcd answers, revision %d", s.revision)
	case s.read:
		return fmt.Sprintf("its etcd does not answer; its data exists, revision %d", s.revision)
	case s.data:
		return "its etcd does not answer; its data exists"
	}
	return "its data is gone"
}

// recoverFacts holds the inputs for choosing a way.
type recoverFacts struct {
	masters  []recoverSeen
	quorum   bool     // quorum is verified
	halfDone bool     // a note records an interrupted run
	snapshot string   // that run's snapshot, on the machine that started it
	stuck    []string // its unreachable participants
	without  []string // its unreachable or bare participants, if the new cluster has quorum without them
	back     bool     // it started no new member, so a rollback is possible
	takeBack bool     // a rollback is also preferred: no data was swapped, or participants are unreachable or bare
	holds    bool     // it started no new member, and the old cluster has quorum
	full     bool     // etcd has quorum but rejects writes: a database is at its quota
	// The best intact backup ("" if none), its revision and its etcd cluster ID.
	backup         string
	backupRevision int64
	backupCluster  etcd.MemberID
}

func (f recoverFacts) names(which func(recoverSeen) bool) []string {
	var all []string
	for _, m := range f.masters {
		if which(m) {
			all = append(all, m.name)
		}
	}
	return all
}

// ours returns the masters whose data can be read or used for a rebuild.
func (f recoverFacts) ours() []string {
	return f.names(func(m recoverSeen) bool { return m.whole() && m.data && !m.foreign })
}

// stands returns the masters that can run as members with their old data.
func (f recoverFacts) stands() []string {
	return f.names(func(m recoverSeen) bool { return m.whole() && (m.data && !m.foreign || m.kept) })
}

func (s recoverSeen) whole() bool { return !s.away && !s.bare && !s.returned && s.lacks == "" }

// unfit describes masters that have data but lack a file that etcd or the API server
// needs.
func (f recoverFacts) unfit() string {
	var all []string
	for _, m := range f.masters {
		if !m.away && !m.bare && !m.returned && m.lacks != "" && m.data {
			all = append(all, fmt.Sprintf("%s has data, but no %s", m.name, m.lacks))
		}
	}
	return strings.Join(all, "; ")
}

// backupAhead reports whether the backup comes from the same etcd cluster and is ahead of
// every known survivor revision.
func (f recoverFacts) backupAhead() bool {
	var newest recoverSeen
	for _, m := range f.masters {
		if (m.answers || m.read) && !m.returned && m.revision > newest.revision {
			newest = m
		}
	}
	return newest.revision > 0 && f.backup != "" && newest.cluster == f.backupCluster && f.backupRevision > newest.revision
}

// choose returns the way that loses the least data, and the reason. wished is the
// operator's choice, or WayNone. An impossible choice is an error.
func (f recoverFacts) choose(wished RecoverWay) (RecoverWay, string, error) {
	majority := len(f.masters)/2 + 1
	returned := f.names(func(m recoverSeen) bool { return m.returned })
	bare := f.names(func(m recoverSeen) bool { return m.bare })
	away := f.names(func(m recoverSeen) bool { return m.away })
	ours, stands := f.ours(), f.stands()
	back := wished == WayNone || wished == WayBringBack
	switch {
	case f.holds && !back:
		return "", "", hasQuorum()
	case f.holds:
		return WayBringBack, "the cluster has its quorum: roll back the interrupted rebuild and restart what it stopped", nil
	case back && len(stands) >= majority && (f.takeBack || f.back && wished == WayBringBack):
		return WayBringBack, fmt.Sprintf("the interrupted run started no new member: roll it back. %s have their old data, and %d of %d are a quorum", strings.Join(stands, ", "), majority, len(f.masters)), nil
	case f.halfDone && len(f.without) > 0 && wished != WayNone:
		return "", "", hasQuorum()
	case f.halfDone && len(f.without) > 0:
		return WayFinish, fmt.Sprintf("resume the interrupted run without %s: the others form the new cluster and have quorum", strings.Join(f.without, ", ")), nil
	case f.halfDone && wished == WayBringBack:
		return "", "", f.tooLate(len(stands), majority)
	case f.halfDone && len(f.stuck) == 0:
		return WayFinish, "resume the interrupted run", nil
	case f.halfDone && wished == WayBackup && f.backup != "":
		return WayBackup, "chosen with --way; abandon the interrupted run", nil
	case f.halfDone:
		return "", "", &ConflictError{What: strings.Join(f.stuck, ", ") + " takes part in the interrupted recovery and cannot be reached", Why: "its data may already belong to the new cluster",
			Run: "bring it back, then the same command again; if it is permanently lost: ha-install recover --way backup --lost " + strings.Join(f.stuck, ",") + " INVENTORY, which starts over from the best backup; the interrupted run's snapshot is also a backup, in " + f.snapshot}
	case f.quorum && len(returned) > 0:
		return WayClean, fmt.Sprintf("%s came back with data of the old cluster, which cannot merge with the current one", strings.Join(returned, ", ")), nil
	case f.full && (wished == WayNone || f.quorum || len(away) == 0):
		return "", "", f.noSpace(away)
	case f.quorum && !back:
		return "", "", hasQuorum()
	case f.quorum && len(bare) > 0:
		return WayJoin, fmt.Sprintf("quorum holds; %s can join", strings.Join(bare, ", ")), nil
	case f.quorum:
		return WayNone, "quorum holds; there is nothing to recover", nil
	case wished == WayNone && len(stands) >= majority:
		return WayBringBack, fmt.Sprintf("%s have their data, and %d of %d are a quorum: nothing is lost by starting them", strings.Join(stands, ", "), majority, len(f.masters)), nil
	case wished == WayBringBack && len(stands) < majority:
		return "", "", f.impossible(wished, fmt.Sprintf("%d reachable masters have their data; quorum needs %d of %d", len(stands), majority, len(f.masters)))
	case wished == WayBackup && f.backup == "":
		return "", "", f.impossible(wished, "there is no intact backup")
	case wished == WaySurvivor && len(ours) == 0:
		return "", "", f.impossible(wished, "no reachable master has its data")
	case wished != WayNone:
		return wished, "chosen with --way", nil
	case len(ours) > 0 && f.backupAhead():
		return WayBackup, fmt.Sprintf("the backup has revision %d of the same cluster, ahead of every remaining master", f.backupRevision), nil
	case len(ours) > 0:
		return WaySurvivor, fmt.Sprintf("%s has its data, with every write that it knows to be committed", strings.Join(ours, ", ")), nil
	case f.unfit() != "":
		return "", "", f.impossible("", f.unfit())
	case f.backup != "":
		return WayBackup, "no reachable master has its data", nil
	}
	return "", "", f.impossible("", "no reachable master has its data, and there is no intact backup")
}

// tooLate refuses to roll back an interrupted run when the old cluster cannot return.
func (f recoverFacts) tooLate(stands, majority int) error {
	why := "the new cluster has started: its writes would be lost"
	if f.back {
		why = fmt.Sprintf("%d reachable masters have their old data; quorum needs %d of %d", stands, majority, len(f.masters))
	}
	return &ConflictError{What: "the interrupted run can no longer be rolled back", Why: why, Run: "ha-install recover INVENTORY, which shows how to continue"}
}

// noSpace refuses to recover an etcd that is full but otherwise healthy: no recovery frees
// space without losing data.
func (f recoverFacts) noSpace(away []string) error {
	run := "ha-install etcd alarms disarm INVENTORY"
	if len(away) > 0 {
		run += "; it needs all masters: power " + strings.Join(away, ", ") + " on"
		if !f.quorum {
			run += ". If they are permanently lost: ha-install recover --way survivor --lost " + strings.Join(away, ",") + " INVENTORY, which rebuilds the cluster from the remaining masters and frees space"
		}
	}
	return &ConflictError{What: "the cluster has quorum but rejects writes", Why: "an etcd database is at its quota (NOSPACE alarm)", Run: run}
}

func (f recoverFacts) impossible(way RecoverWay, why string) error {
	what := "the cluster cannot be recovered from the available hosts and backups"
	if way != "" {
		what = "the cluster cannot be recovered by --way " + string(way)
	}
	run := "bring back a master that still has its disk, or point --backup-directory at your backups"
	if f.unfit() != "" {
		run = "restore that file from the backup's keys, then the same command; or use --way backup, which loses all writes since the best backup"
	}
	if away := f.names(func(m recoverSeen) bool { return m.away }); len(away) > 0 {
		run = "power " + strings.Join(away, ", ") + " on: nothing is lost if they were only off. Otherwise " + run
	}
	return &ConflictError{What: what, Why: why, Run: run}
}
