package schedule

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates"
)

// BackupRecord is the record of the newest scheduled backup.
type BackupRecord struct {
	// ClusterID is etcd's cluster ID. A restored cluster has a new ID but the old records.
	ClusterID quorum.MemberID `json:"clusterID"`

	Period   time.Time     `json:"period"` // start of the period
	Time     time.Time     `json:"time"`   // start of the backup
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
	// Copies has the result for each copy location; empty until all have finished.
	Copies []Copy `json:"copies,omitempty"`
}

// Copy is the result of copying a backup to one location.
type Copy struct {
	Place string `json:"place"`
	Err   string `json:"error,omitempty"` // why the copy failed
}

// Sent holds the copy results for a master's newest backup.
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
	Since   time.Time `json:"since"` // time of the first check
	At      time.Time `json:"time"`
	Outcome string    `json:"outcome"`         // a sentence
	Err     string    `json:"error,omitempty"` // why the check or the backup failed
	// Recorded is the start time of the last backup that this master recorded.
	Recorded time.Time `json:"recorded,omitzero"`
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
	f, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file)+".*.part")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // does nothing after the rename
	_, err = f.Write(append(redact.Bytes(data), '\n'))
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
}

// ReadConfig reads and validates the master's backup configuration.
func ReadConfig(file string) (templates.BackupConfig, error) {
	var c templates.BackupConfig
	data, err := os.ReadFile(file)
	if err != nil {
		return c, err
	}
	if err := json.Unmarshal(data, &c); err != nil {
		return c, fmt.Errorf("%s: %w", file, err)
	}
	if c.Cluster == "" || c.Every < time.Second || c.Keep < 1 || !filepath.IsAbs(c.Directory) {
		return c, fmt.Errorf("%s: no cluster, schedule, number to keep or directory\nrun: ha-install backup schedule INVENTORY, which writes it", file)
	}
	if _, err := inventory.ParseCalendar(c.Cron); c.Cron != "" && err != nil {
		return c, fmt.Errorf("%s: cron: %w\nrun: ha-install backup schedule INVENTORY, which writes it", file, err)
	}
	return c, nil
}
