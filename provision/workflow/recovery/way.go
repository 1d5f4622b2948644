package recovery

import (
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
)

// Way is how a cluster without quorum comes back.
type Way string

// The ways, in order of increasing data loss.
const (
	WayNone      Way = ""           // quorum holds and includes every reachable master
	WayFinish    Way = "finish"     // resume an interrupted recovery
	WayClean     Way = "clean"      // reset returned members of the old cluster
	WayJoin      Way = "join"       // quorum holds, and bare masters wait to join
	WayBringBack Way = "bring-back" // start the members that are only stopped; nothing is lost
	WaySurvivor  Way = "survivor"   // rebuild the cluster from the most advanced member
	WayBackup    Way = "backup"     // rebuild it from the intact backup of its own history with the highest revision
)

// recoveryMaster is the observed state of one master.
type recoveryMaster struct {
	name        string
	unreachable bool // it cannot be reached
	// A bare host has no cluster state. missingFile names a required file that a marked master
	// lacks, or is "".
	bare          bool
	missingFile   string
	sick          bool // its kubelet or containerd cannot run
	data          bool // it has an etcd data directory
	abandonedData bool // that data comes from an abandoned restore
	oldDataAside  bool // the data from before that restore is moved aside
	// returned means that it has old data, and the cluster was rebuilt without it.
	returned    bool
	answers     bool            // its etcd answers
	readOffline bool            // it has an offline snapshot instead
	deposed     bool            // another master's log is more recent, whatever its revision
	termKnown   bool            // of the last entry in its log
	revision    int64           // from etcd or the offline snapshot
	cluster     quorum.MemberID // etcd cluster ID
	// damage is why etcd crashes with this data, or "". lastWords is how it says so.
	damage    diagnose.Kind
	lastWords string
}

// String describes the state for the operator.
func (s recoveryMaster) String() string {
	switch {
	case s.unreachable:
		return "cannot be reached"
	case s.bare:
		return "bare"
	case s.returned:
		if s.answers {
			return fmt.Sprintf("has data of the old cluster, %s, revision %d; it cannot join with that data", s.cluster, s.revision)
		}
		return "has data of the old cluster; it cannot join with that data"
	case s.missingFile != "":
		return "incomplete: it has no " + s.missingFile
	case s.sick:
		return "it cannot run a control plane of this cluster; ha-install status INVENTORY says why"
	case s.oldDataAside:
		return "its data was moved aside and still exists"
	case s.abandonedData:
		return "its data is gone; it only has data from an abandoned restore"
	case s.answers && s.revision > 0:
		return fmt.Sprintf("its etcd answers, revision %d", s.revision)
	case s.readOffline:
		return fmt.Sprintf("its etcd does not answer; its data exists, revision %d", s.revision)
	case s.damage != "":
		return s.damageText()
	case s.data:
		return "its etcd does not answer; its data exists"
	}
	return "its data is gone"
}

// recoverFacts holds the inputs for choosing a way.
type recoverFacts struct {
	masters        []recoveryMaster
	quorum         bool     // quorum is verified
	interrupted    bool     // a note records an interrupted run
	snapshot       string   // that run's snapshot, on the machine that started it
	way            Way      // where that snapshot came from; WayNone if the note does not say
	stuck          []string // its unreachable participants
	emptied        []string // its participants that were reinstalled
	excluded       []string // its unreachable or bare participants, if the new cluster has quorum without them
	canRollBack    bool     // it started no new member, so a rollback is possible
	preferRollBack bool     // a rollback is also preferred: no data was swapped, or participants are unreachable or bare
	oldQuorum      bool     // it started no new member, and the old cluster has quorum
	full           bool     // etcd has quorum but rejects writes: a database is at its quota
	// The best intact backup ("" if none), its revision and its etcd cluster ID.
	backup         string
	backupRevision int64
	backupCluster  quorum.MemberID
}

func (f recoverFacts) names(which func(recoveryMaster) bool) []string {
	var all []string
	for _, m := range f.masters {
		if which(m) {
			all = append(all, m.name)
		}
	}
	return all
}

// survivors returns the masters whose data can be read or used for a rebuild. Data that has
// gone back in time is still whole, and better than none.
func (f recoverFacts) survivors() []string {
	with := func(damage diagnose.Kind) []string {
		return f.names(func(m recoveryMaster) bool { return m.intact() && m.data && !m.abandonedData && m.damage == damage })
	}
	if sound := with(""); len(sound) > 0 {
		return sound
	}
	return with(diagnose.LogOutOfRange)
}

// restartable returns the masters that can run as members with their old data.
func (f recoverFacts) restartable() []string {
	return f.names(func(m recoveryMaster) bool {
		return m.intact() && (m.answers || !m.sick) && (m.data && !m.abandonedData && m.damage == "" || m.oldDataAside)
	})
}

func (s recoveryMaster) intact() bool {
	return !s.unreachable && !s.bare && !s.returned && s.missingFile == ""
}

// missingFiles describes masters that have data but lack a file that etcd or the API server
// needs.
func (f recoverFacts) missingFiles() string {
	var all []string
	for _, m := range f.masters {
		if !m.unreachable && !m.bare && !m.returned && m.missingFile != "" && m.data {
			all = append(all, fmt.Sprintf("%s has data, but no %s", m.name, m.missingFile))
		}
	}
	return strings.Join(all, "; ")
}

// mostAdvanced returns the survivor with the highest known revision, or the zero value.
func (f recoverFacts) mostAdvanced() (newest recoveryMaster) {
	for _, m := range f.masters {
		if (m.answers || m.readOffline) && !m.returned && !m.deposed && m.revision > newest.revision {
			newest = m
		}
	}
	return newest
}

// backupAhead reports whether the backup comes from the same etcd cluster and is ahead of
// every known survivor revision.
func (f recoverFacts) backupAhead() bool {
	newest := f.mostAdvanced()
	return newest.revision > 0 && f.backup != "" && newest.cluster == f.backupCluster && f.backupRevision > newest.revision
}

// wouldTake reports whether a backup of the survivors' history with that revision would be the way.
func (f recoverFacts) wouldTake(chosen Way, revision int64) bool {
	f.backup, f.backupRevision, f.backupCluster = "any", revision, f.mostAdvanced().cluster
	way, _, _ := f.choose(chosen)
	return way == WayBackup
}

// choose returns the way that loses the least data, and the reason. chosen is the
// operator's choice, or WayNone. An impossible choice is an error.
func (f recoverFacts) choose(chosen Way) (Way, string, error) {
	majority := len(f.masters)/2 + 1
	returned := f.names(func(m recoveryMaster) bool { return m.returned })
	bare := f.names(func(m recoveryMaster) bool { return m.bare })
	away := f.names(func(m recoveryMaster) bool { return m.unreachable })
	survivors, restartable := f.survivors(), f.restartable()
	back := chosen == WayNone || chosen == WayBringBack
	switch {
	case f.oldQuorum && !back:
		return "", "", refuseRebuild()
	case f.oldQuorum:
		return WayBringBack, "the cluster has its quorum: roll back the interrupted rebuild and restart what it stopped", nil
	case back && len(restartable) >= majority && (f.preferRollBack || f.canRollBack && chosen == WayBringBack):
		return WayBringBack, fmt.Sprintf("the interrupted run started no new member: roll it back. %s have their old data, and %d of %d are a quorum", strings.Join(restartable, ", "), majority, len(f.masters)), nil
	case f.interrupted && len(f.excluded) > 0 && chosen != WayNone:
		return "", "", refuseRebuild()
	case f.interrupted && len(f.excluded) > 0:
		return WayFinish, fmt.Sprintf("resume the interrupted run without %s: the others form the new cluster and have quorum", strings.Join(f.excluded, ", ")), nil
	case f.interrupted && chosen == WayBringBack:
		return "", "", f.refuseRollback(len(restartable), majority)
	case f.interrupted && len(f.stuck)+len(f.emptied) == 0:
		return f.resume(chosen)
	case f.interrupted && chosen == WayBackup && f.backup != "":
		return WayBackup, "chosen with --way; abandon the interrupted run", nil
	case f.interrupted && len(f.stuck) == 0:
		return "", "", f.refuseEmptied()
	case f.interrupted:
		return "", "", &failure.ConflictError{What: strings.Join(f.stuck, ", ") + " takes part in the interrupted recovery and cannot be reached", Why: "its data may already belong to the new cluster",
			Run: "bring it back, then the same command again; if it is permanently lost: ha-install recover --way backup --lost " + strings.Join(f.stuck, ",") + " INVENTORY, which starts over from the best backup; the interrupted run's snapshot is also a backup, in " + f.snapshot}
	case f.quorum && len(returned) > 0:
		return WayClean, fmt.Sprintf("%s came back with data of the old cluster, which cannot merge with the current one", strings.Join(returned, ", ")), nil
	case f.full && (chosen == WayNone || f.quorum || len(away)+len(f.withoutMember()) == 0):
		return "", "", noSpace()
	case f.quorum && !back:
		return "", "", refuseRebuild()
	case f.quorum && len(bare) > 0:
		return WayJoin, fmt.Sprintf("quorum holds; %s can join", strings.Join(bare, ", ")), nil
	case f.quorum:
		return WayNone, "quorum holds; there is nothing to recover", nil
	case chosen == WayNone && len(restartable) >= majority:
		return WayBringBack, fmt.Sprintf("%s have their data, and %d of %d are a quorum: nothing is lost by starting them", strings.Join(restartable, ", "), majority, len(f.masters)), nil
	case chosen == WayBringBack && len(restartable) < majority:
		return "", "", f.impossible(chosen, fmt.Sprintf("%d reachable masters have their data; quorum needs %d of %d", len(restartable), majority, len(f.masters)))
	case chosen == WayBackup && f.backup == "":
		return "", "", f.impossible(chosen, "there is no intact backup")
	case chosen == WaySurvivor && len(survivors) == 0:
		return "", "", f.impossible(chosen, "no reachable master has its data")
	case chosen != WayNone:
		return chosen, "chosen with --way", nil
	case len(survivors) > 0 && f.backupAhead():
		return WayBackup, fmt.Sprintf("the backup has revision %d of the same cluster, ahead of every remaining master", f.backupRevision), nil
	case len(survivors) > 0:
		return WaySurvivor, f.withDamage(strings.Join(survivors, ", ") + " has its data, with every write that it knows to be committed"), nil
	case f.missingFiles() != "":
		return "", "", f.impossible("", f.missingFiles())
	case f.backup != "":
		return WayBackup, f.withDamage("no reachable master has its data"), nil
	}
	return "", "", f.impossible("", "no reachable master has its data, and there is no intact backup")
}

func (f recoverFacts) refuseEmptied() error {
	return &failure.ConflictError{
		What: strings.Join(f.emptied, ", ") + " took part in the interrupted run, and has lost its files", Why: "the new cluster counts on it",
		Run: "ha-install recover --way backup INVENTORY, which starts over from the best backup; the interrupted run's snapshot is also a backup, in " + f.snapshot,
	}
}

// resume finishes an interrupted run, unless the operator asks for other data than that run's.
func (f recoverFacts) resume(chosen Way) (Way, string, error) {
	const afterwards = "ha-install restore INVENTORY --from BACKUP"
	switch {
	case chosen == WayNone || chosen == f.way:
		return WayFinish, "resume the interrupted run", nil
	case f.way == WayNone: // no refusal: this may be the command that began the run
		return WayFinish, fmt.Sprintf("resume the interrupted run with its own data, from %s; --way %s chooses no other. To go back to a backup afterwards: %s", f.snapshot, chosen, afterwards), nil
	}
	run := fmt.Sprintf("ha-install recover --way %s INVENTORY, which resumes it; for other data afterwards: %s", f.way, afterwards)
	if f.canRollBack && len(f.restartable()) > len(f.masters)/2 {
		run += "; to cancel it and keep the old data: ha-install recover --way bring-back INVENTORY"
	}
	return "", "", &failure.ConflictError{
		What: fmt.Sprintf("an interrupted run cannot continue by --way %s", chosen),
		Why:  fmt.Sprintf("it rebuilds the cluster from a %s, with the snapshot in %s", f.way, f.snapshot), Run: run,
	}
}

// refuseRollback refuses to roll back an interrupted run when the old cluster cannot return.
func (f recoverFacts) refuseRollback(restartable, majority int) error {
	why := "the new cluster has started: its writes would be lost"
	if f.canRollBack {
		why = fmt.Sprintf("%d reachable masters have their old data; quorum needs %d of %d", restartable, majority, len(f.masters))
	}
	return &failure.ConflictError{
		What: "the interrupted run can no longer be rolled back", Why: why,
		Run: "ha-install recover INVENTORY, which shows how to continue",
	}
}

// withoutMember returns the reachable masters whose etcd does not answer. No verb joins or repairs one while etcd is full.
func (f recoverFacts) withoutMember() []string {
	return f.names(func(m recoveryMaster) bool { return !m.unreachable && !m.answers })
}

// noSpace refuses to recover an etcd that is full but otherwise healthy: no recovery frees
// space without losing data.
func noSpace() error {
	return &failure.ConflictError{
		What: "the cluster has quorum but rejects writes",
		Why:  "an etcd database is at its quota (NOSPACE alarm)", Run: "ha-install etcd alarms disarm INVENTORY",
	}
}

func (f recoverFacts) impossible(way Way, why string) error {
	what := "the cluster cannot be recovered from the available hosts and backups"
	if way != "" {
		what = "the cluster cannot be recovered by --way " + string(way)
	}
	run := "bring back a master that still has its disk, or point --backup-directory at your backups"
	if f.missingFiles() != "" {
		run = "restore that file from the backup's keys, then the same command; or use --way backup, which loses all writes since the best backup"
	}
	if away := f.names(func(m recoveryMaster) bool { return m.unreachable }); len(away) > 0 {
		run = "power " + strings.Join(away, ", ") + " on: nothing is lost if they were only off. Otherwise " + run
	}
	return &failure.ConflictError{What: what, Why: f.withDamage(why), Run: run}
}

// rebuilds reports whether the way rebuilds etcd, which loses later writes to old members.
func (w Way) rebuilds() bool {
	return w == WaySurvivor || w == WayBackup || w == WayFinish
}

// refuseRebuild returns the refusal to rebuild a cluster that has quorum.
func refuseRebuild() error {
	return &failure.ConflictError{What: "did not rebuild the cluster: it has its quorum", Why: "a rebuild would lose current writes",
		Run: "ha-install status INVENTORY to find other problems; to replace a lost master: ha-install replace INVENTORY HOST; to go back to a backup: ha-install restore INVENTORY --from BACKUP"}
}
