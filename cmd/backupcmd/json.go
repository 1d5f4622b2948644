package backupcmd

import (
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/boot"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// ListOutput is the output of `backup list -o json`.
type ListOutput struct {
	Backups   []BackupRow   `json:"backups"`
	Copies    []LocationRow `json:"copies,omitzero"` // nil unless copies were requested
	Directory string        `json:"directory"`
}

// VerifyOutput is the output of `backup verify -o json`.
type VerifyOutput struct {
	Backups []backup.Report `json:"backups"`
	Boot    *boot.Result    `json:"boot,omitempty"`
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
