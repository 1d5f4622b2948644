package backupcmd

import (
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// ListOutput is the output of `backup list -o json`.
type ListOutput struct {
	All       []FoundRow    `json:"all"`                 // wherever they lie
	NotListed []string      `json:"notListed,omitempty"` // why a master or a destination is missing from All
	Backups   []BackupRow   `json:"backups"`             // those in Directory
	Copies    []LocationRow `json:"copies,omitzero"`     // nil unless copies were requested
	Directory string        `json:"directory"`
}

// FoundRow is one backup with all its places. Its own fields are those of the first intact one.
type FoundRow struct {
	BackupRow
	Places []PlaceRow `json:"places"`

	name, digest string
}

// PlaceRow is where one copy of a backup lies.
type PlaceRow struct {
	Place        string `json:"place"` // "this machine", a master's name, or a destination
	From         string `json:"from"`  // for restore --from
	BeforeChange bool   `json:"beforeChange,omitempty"`
	Damage       string `json:"damage,omitempty"`
}

// VerifyOutput is the output of `backup verify -o json`.
type VerifyOutput struct {
	Backups []backup.Report `json:"backups"`
	Boot    *boot.Result    `json:"boot,omitempty"`
	Proof   *Proof          `json:"proof,omitempty"`
}

// PruneOutput is the output of `backup prune -o json`.
type PruneOutput struct {
	Backups   []PrunedRow     `json:"backups"`
	Copies    []prunedCopyRow `json:"copies"`
	Directory string          `json:"directory"`
	DryRun    bool            `json:"dryRun"`
}

// CopyOutput is the output of `backup copy -o json`.
type CopyOutput struct {
	Backup string                `json:"backup"`
	Copies []snapshot.CopyResult `json:"copies"`
}

// FetchOutput is the output of `backup fetch -o json`.
type FetchOutput struct {
	Backup backup.Report `json:"backup"`
}

// BackupRow is one backup in `list -o json`.
type BackupRow struct {
	Path     string        `json:"path"`
	Cluster  string        `json:"cluster,omitempty"`
	Time     time.Time     `json:"time,omitzero"`
	Age      units.Seconds `json:"ageSeconds"`
	Bytes    int64         `json:"bytes"`
	Revision int64         `json:"revision"`
	Keys     int64         `json:"keys"`
	Quorum   bool          `json:"quorum"`
	// Secrets is true if the backup includes the CA set and the encryption key.
	Secrets    bool      `json:"secrets"`
	Verified   time.Time `json:"verified,omitzero"`
	Err        string    `json:"error,omitempty"`      // why the manifest is invalid
	Incomplete string    `json:"incomplete,omitempty"` // which file is missing, or has the wrong size
	// EncryptedWith names the keys that the backup's Secrets need. Older releases did not record them.
	// It is a pointer, so that rows stay comparable.
	EncryptedWith *[]string `json:"encryptedWith,omitempty"`
	// History is etcd's cluster ID, which changes with each restore and recovery. Master gave the snapshot.
	History quorum.MemberID `json:"history,omitzero"`
	Master  string          `json:"master,omitempty"`
}

// PrunedRow is the result of pruning for one backup.
type PrunedRow struct {
	Path string `json:"path"`
	Fate string `json:"fate"` // "kept", "deleted" or "would be deleted"; "left" when deleting failed
	Why  string `json:"why"`
}

// LocationRow is one location in `list --copies -o json`.
type LocationRow struct {
	Place   string      `json:"place"`
	Err     string      `json:"error,omitempty"`
	Backups []BackupRow `json:"backups"`
}

// prunedCopyRow is the result of pruning for one copy.
type prunedCopyRow struct {
	Place string `json:"place"`
	PrunedRow
}
