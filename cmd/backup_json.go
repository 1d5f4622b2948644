package cmd

import (
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/boot"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// listOutput is the output of `backup list -o json`.
type listOutput struct {
	Backups   []backupRow `json:"backups"`
	Copies    []keptRow   `json:"copies,omitzero"` // nil unless copies were requested
	Directory string      `json:"directory"`
}

// verifyOutput is the output of `backup verify -o json`.
type verifyOutput struct {
	Backups []backup.Report `json:"backups"`
	Boot    *boot.Result    `json:"boot,omitempty"`
}

// pruneOutput is the output of `backup prune -o json`.
type pruneOutput struct {
	Backups   []prunedRow     `json:"backups"`
	Copies    []prunedCopyRow `json:"copies"`
	Directory string          `json:"directory"`
	DryRun    bool            `json:"dryRun"`
}

// copyOutput is the output of `backup copy -o json`.
type copyOutput struct {
	Backup string                `json:"backup"`
	Copies []snapshot.CopyResult `json:"copies"`
}

// fetchOutput is the output of `backup fetch -o json`.
type fetchOutput struct {
	Backup backup.Report `json:"backup"`
}
