package controlplane

import (
	"embed"

	"github.com/ha-install/ha-install/provision/base/shell"
)

//go:embed *.sh
var scripts embed.FS

// SaveDocumentsFunction defines the shell function keep DOCUMENTS FILE, which saves the kubeadm documents that were just
// applied.
var SaveDocumentsFunction = shell.Script(scripts, "controlplane/keep.sh", nil)

// FreeSpaceFunction defines the shell function room DIRECTORY, which fails if less than preflight.StagingMB is free.
var FreeSpaceFunction = shell.Script(scripts, "controlplane/room.sh", nil)

// CopyDirScript copies a directory atomically, unless the copy exists.
var CopyDirScript = shell.Script(scripts, "controlplane/copy_dir.sh", nil)
