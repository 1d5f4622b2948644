package recovery

import "github.com/ha-install/ha-install/provision/base/shell"

var commitWALScript = shell.Script(scripts, "recovery/commit_wal.pl", nil)
