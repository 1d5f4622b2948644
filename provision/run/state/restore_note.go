package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// RestoreNote records on a master that etcd is being rebuilt from a snapshot. It is
// written before anything stops. Until Done is set it blocks other operations, because
// some members may still belong to the old cluster.
type RestoreNote struct {
	// Token is the unique initial cluster token of the new members. It keeps old members
	// from joining them.
	Token string `json:"token"`
	// Former is the token of an earlier attempt, abandoned because one of its members lost
	// its data; "" for none.
	Former string `json:"former,omitempty"`
	Verb   string `json:"verb"` // "restore" or "recover"
	From   string `json:"from"` // backup path on the machine that started the restore
	By     string `json:"by"`   // the operator who started it
	// Way is "survivor" or "backup": where the snapshot came from. Older releases leave it empty.
	Way string `json:"way,omitempty"`
	// SHA256 and Bytes describe the snapshot file.
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// Manifest is the backup's manifest, so that any machine can finish a recovery.
	Manifest backup.Manifest `json:"manifest"`
	// Lost lists the hosts that the operator declared permanently lost.
	Lost []string `json:"lost,omitempty"`
	// Bump is what is added to the snapshot's revision.
	Bump int64 `json:"bump"`
	// Cluster is the new members' --initial-cluster.
	Cluster string `json:"initialCluster"`
	// Before is the ID of the old cluster; 0 if unknown.
	Before quorum.MemberID `json:"before"`
	// Revision is that of the first write after the restore. It exceeds every earlier one.
	Revision int64     `json:"revision"`
	Loss     Loss      `json:"loss"`
	Began    time.Time `json:"began"`
	Done     bool      `json:"done"`
	// Abandoned means that nothing was or will be restored under this token, on any master.
	Abandoned bool `json:"givenUp,omitempty"`
	// NewHosts marks a restore to bare hosts. InitDone is set on the first member's host
	// once kubeadm init has finished there.
	NewHosts bool `json:"onto,omitempty"`
	InitDone bool `json:"made,omitempty"`
	// After is the ID of the new cluster; 0 before it is Done.
	After quorum.MemberID `json:"after"`
}

// Loss is what a restore discards: all writes after the snapshot.
type Loss struct {
	From time.Time `json:"from"` // when the snapshot was taken
	To   time.Time `json:"to"`   // when the cluster was inspected or stopped
	// Revisions counts the writes in between; -1 if unknown.
	Revisions int64 `json:"revisions"`
}

// SurvivorLoss is what a recovery from a survivor discards.
const SurvivorLoss = "nothing that the survivor knows to be committed. " +
	"If another master was the etcd leader, writes acknowledged in the last heartbeat (0.1 s) may be missing. " +
	"If the survivor went offline before the others, all later writes are missing"

// FromSurvivor reports whether the data is that of a member, and not that of a backup.
func (n RestoreNote) FromSurvivor() bool { return n.Way == "survivor" }

// LossText says what the restore discards. A plan and the end of its run use the same words.
func (n RestoreNote) LossText() string {
	if n.FromSurvivor() {
		return SurvivorLoss
	}
	return n.Loss.String()
}

// Includes reports whether a master takes part in this restore.
func (n RestoreNote) Includes(ih inventory.Host) bool {
	return slices.Contains(strings.Split(n.Cluster, ","), ih.Name+"="+layout.PeerURL(ih))
}

// ResumeCommand returns the command that finishes the note's restore.
func (n RestoreNote) ResumeCommand() string {
	command := advice.Resume(n.Verb, n.From).String()
	if n.Verb == "recover" {
		return command + ", which resumes it"
	}
	with := ""
	if n.NewHosts {
		with = ", with the same --identity or --passphrase-file"
	}
	text := command + with + ", which resumes it"
	if !n.NewHosts {
		text += "; if a master was lost since: ha-install recover INVENTORY; to abandon the restore: ha-install recover --way bring-back INVENTORY"
	}
	return text
}

// UnfinishedRestoreError says how to resume the restore of n. on names the masters that have it.
func UnfinishedRestoreError(n RestoreNote, on string) error {
	why := "Members of two clusters may run until it is finished"
	if n.NewHosts {
		why = "Until it is finished the hosts hold at most part of the backup"
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("a %s of the cluster was interrupted", n.Verb),
		Why:  fmt.Sprintf("%s started it at %s, according to %s on %s. %s", n.By, n.Began.UTC().Format(time.DateTime+"Z"), RestoreRecord.Path, on, why),
		Run:  n.ResumeCommand(),
	}
}

// SnapshotPath is where a master keeps the snapshot with this SHA-256 during a restore.
func SnapshotPath(sum string) string {
	return layout.RestoreDir + "/" + sum[:min(16, len(sum))] + ".db"
}

// String describes the loss in a sentence.
func (l Loss) String() string {
	const format = "2006-01-02 15:04:05Z"
	text := fmt.Sprintf("all that was written between %s and %s (%s)", l.From.UTC().Format(format), l.To.UTC().Format(format), units.Seconds(l.To.Sub(l.From).Round(time.Second)))
	if l.Revisions < 0 {
		return text + "; the amount cannot be known: etcd had no quorum, or its history differs from the backup's"
	}
	return text + fmt.Sprintf(": %d revisions", l.Revisions)
}
