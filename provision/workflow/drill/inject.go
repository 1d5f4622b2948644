package drill

import (
	"embed"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
)

//go:embed scripts/*.sh
var scripts embed.FS

var (
	startScript  = shell.Script(scripts, "drill/scripts/start.sh", nil)
	injectScript = shell.Script(scripts, "drill/scripts/inject.sh", nil)
	undoScript   = shell.Script(scripts, "drill/scripts/undo.sh", nil)
	endScript    = shell.Script(scripts, "drill/scripts/end.sh", nil)
)

// Unit is the transient unit that keeps a fault active. It is not named like a
// step's unit, because later runs wait for those.
const Unit = "ha-drill.service"

// MaxFaultDuration is the longest that a fault lasts, even if nothing ends it.
const MaxFaultDuration = 3 * time.Minute

// StartCommand injects a fault on a host and returns once it is active. lock is the host's lock
// directory; the fault also ends when the lock holder exits. Arguments must not contain spaces.
func StartCommand(lock string, arguments ...string) []string {
	seconds := strconv.Itoa(int(MaxFaultDuration.Seconds()))
	return append([]string{"sh", "-c", startScript, "sh", Unit, seconds, lock, injectScript, undoScript}, arguments...)
}

// EndCommand ends the fault on a host and returns once it is reverted.
func EndCommand() []string { return []string{"sh", "-c", endScript, "sh", Unit} }

// Held is EndCommand's output if the fault was still active.
const Held = "held"
