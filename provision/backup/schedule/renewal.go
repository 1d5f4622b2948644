package schedule

import "time"

// RenewalState is the state file of a master's timer that renews its certificates, and defragments its etcd member.
type RenewalState struct {
	State // of the renewal
	// FailingSince is the first of the runs that have all ended with Err.
	FailingSince    time.Time       `json:"failingSince,omitzero"`
	Defragmentation Defragmentation `json:"defragmentation,omitzero"`
}

// Defragmentation is what a master remembers of its defragmentations.
type Defragmentation struct {
	// Began is when it last restarted its API server for one.
	Began   time.Time `json:"began,omitzero"`
	Outcome string    `json:"outcome,omitempty"` // a sentence
	// Err stays until the member has been defragmented, by whomever.
	Err string `json:"error,omitempty"`
}

// Interrupted is the Err that a defragmentation records before it begins, in case it is killed.
const Interrupted = "the last attempt was interrupted"

// ReadRenewalState is ReadState for that file.
func ReadRenewalState(file string) (RenewalState, error) { return readState[RenewalState](file) }

// Write replaces the state file atomically.
func (s RenewalState) Write(file string) error { return writeState(file, s) }
