package node

import (
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
)

// ReportMissing reports the missing hosts and what to do about them.
func ReportMissing(names []string, text string) []phase.Stage {
	return []phase.Stage{phase.One(phase.Announce("missing", "missing: "+strings.Join(names, ", ")+". "+text, phase.Data{"missing": names}))}
}
