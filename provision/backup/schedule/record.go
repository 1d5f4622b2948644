package schedule

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// BackupRecord is the record of the newest scheduled backup.
type BackupRecord struct {
	// ClusterID is etcd's cluster ID. A restored cluster has a new ID but the old records.
	ClusterID quorum.MemberID `json:"clusterID"`
	CASHA256  string          `json:"caSHA256,omitempty"` // earlier releases left it out

	Period time.Time `json:"period"` // start of the period
	Time   time.Time `json:"time"`   // start of the backup
	// First is the start of the period's first backup. It is set only if this one is an extra.
	First    time.Time     `json:"first,omitzero"`
	Took     units.Seconds `json:"tookSeconds"`
	Host     string        `json:"host"` // stores the backup
	Path     string        `json:"path"`
	From     string        `json:"from"` // the host whose member gave the snapshot
	Revision int64         `json:"revision"`
	Bytes    int64         `json:"bytes"`
	SHA256   string        `json:"sha256"` // of the database
	Keys     bool          `json:"keys"`   // the cluster's keys are in it, encrypted
	// Setup is a digest of the master's keys, CAs and minor version. It is set only with a log of changes.
	Setup string `json:"setup,omitempty"`
	// Copies says for each destination whether the backup lies there. Only status sets it.
	Copies []Copy `json:"copies,omitempty"`
}

// RecordOf describes a backup that lies on a host. Its period is left to the caller.
func RecordOf(e backup.Entry, host string) BackupRecord {
	m := e.Manifest
	return BackupRecord{
		ClusterID: m.ClusterID, CASHA256: m.CASHA256, Time: m.Time, Took: m.Took, Host: host, Path: e.Path, From: m.From,
		Revision: m.Snapshot.Revision, Bytes: m.Snapshot.Bytes, SHA256: m.Snapshot.SHA256, Keys: m.Keys != nil,
	}
}

// FirstOfPeriod returns the start of the first backup in the record's period.
func (r BackupRecord) FirstOfPeriod() time.Time {
	if r.First.IsZero() {
		return r.Time
	}
	return r.First
}

// Copy is the result of copying a backup to one location.
type Copy struct {
	Place string `json:"place"`
	Err   string `json:"error,omitempty"` // why the copy failed
}

// OnMaster reports whether the location is a directory on a master.
func (c Copy) OnMaster() bool { return strings.HasPrefix(c.Place, string(inventory.CopyMasters)+"://") }

// Sent is what a master found when it last looked whether the destinations have its newest backup, and sent that.
type Sent struct {
	Backup string    `json:"backup"` // its name
	Tried  time.Time `json:"time"`
	Copies []Copy    `json:"copies"`
}

// At reports whether the named backup was copied to a location.
func (s *Sent) At(name, place string) bool {
	return s != nil && s.Backup == name && slices.Contains(s.Copies, Copy{Place: place})
}

// State is the result of a master's last schedule check. It is kept in a file, so
// it is readable while etcd is down.
type State struct {
	Self string `json:"self,omitempty"` // this master's name in etcd
	// For is the Subject of the last check that reached etcd, and Since is the first check for it.
	For     string    `json:"for,omitempty"`
	Since   time.Time `json:"since"`
	At      time.Time `json:"time"`
	Outcome string    `json:"outcome"`         // a sentence
	Err     string    `json:"error,omitempty"` // why the check or the backup failed
	// Recorded is the start time of the last backup that this master recorded.
	Recorded time.Time `json:"recorded,omitzero"`
	// Healed is when this master last took a backup out of turn.
	Healed time.Time `json:"healed,omitzero"`
	// Last is the newest recorded backup, as of the last check that reached etcd.
	Last *BackupRecord `json:"last,omitempty"`
	// Sent covers this master's newest backup; nil if none was sent.
	Sent *Sent `json:"sent,omitempty"`
}

// ReadState reads a state file. A missing file gives the zero State.
func ReadState(file string) (State, error) { return readState[State](file) }

func readState[S State | RenewalState](file string) (s S, _ error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		var none S
		return none, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// Write replaces the state file atomically. Its readers expect a single line.
func (s State) Write(file string) error { return writeState(file, s) }

func writeState[S State | RenewalState](file string, s S) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, append(redact.Bytes(data), '\n'))
}
