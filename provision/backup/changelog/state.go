package changelog

import (
	"encoding/json"
	"fmt"
	"os"
	"time"
)

// Position is the newest change that a location has.
type Position struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time,omitzero"` // when it was seen
}

// Copy is the state of the log at one destination.
type Copy struct {
	Place    string   `json:"place"`
	Newest   Position `json:"newest"`
	Err      string   `json:"error,omitempty"`
	PruneErr string   `json:"pruneError,omitempty"`
}

// State is what a master's recorder tells status and the timer for backups. It is one line of JSON in a file.
type State struct {
	Since   time.Time `json:"since"` // when this history's recording began
	History History   `json:"history"`
	Newest  Position  `json:"newest"`          // on this master's disk
	Err     string    `json:"error,omitempty"` // why it does not record
	Copies  []Copy    `json:"copies,omitempty"`
	// Trial means that the cluster was restored as a trial. The destinations are then production's, and get nothing.
	Trial bool `json:"trial,omitempty"`
	// PruneErr says why old files stay on this master.
	PruneErr string `json:"pruneError,omitempty"`
	// Trimmed is when files were last removed before their time, for lack of space.
	Trimmed time.Time `json:"trimmed,omitzero"`

	// Setup is that of Master, and SetupSince is the revision at which it changed.
	Setup      string `json:"setup"`
	SetupSince int64  `json:"setupSince"`
}

// NeedsBase says why the log cannot go on from the newest full backup, or returns "". It takes that backup's
// revision, and the setup of the master that took it. During a rotation the masters' setups differ for a while,
// so only a change after the backup counts.
func (s State) NeedsBase(revision int64, setup string) string {
	if setup != s.Setup && revision <= s.SetupSince {
		return "the newest backup may lack the current keys, CAs or version of Kubernetes"
	}
	return ""
}

// ReadState reads a recorder's state.
func ReadState(file string) (s State, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return State{}, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}
