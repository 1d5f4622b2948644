package judge

import (
	"fmt"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// Verdict is what the facts amount to.
type Verdict struct {
	State       quorum.State
	Problems    []string // they make the State DEGRADED at least
	Warnings    []string // the most harmful first
	Crossed     []quorum.Crossing
	Operations  []quorum.Decision
	Zones       quorum.Zones
	Backups     *Backups
	ChangeLog   []SafeChange
	Unprotected []Unprotected

	Unreadable  []Unreadable
	Odd         Disagreements
	FailedCalls []facts.FailedCall
	Stalls      []facts.Stall

	Expiring       []facts.Host // whose first certificate is a problem
	LocalFaults    []SharedFault
	ChangedFiles   map[string][]declared.Gap // that explain a failing component, by host
	RenewalTrouble map[string]string         // by host
	BackupTrouble  map[string]string         // the first warning of each master's timer, copies or recorder
}

// evaluation collects the verdict.
type evaluation struct {
	st    *facts.Cluster
	harms map[string]harm // of the warnings
	Verdict
}

func (c *evaluation) problem(format string, args ...any) {
	c.Problems = append(c.Problems, fmt.Sprintf(format, args...))
}

func (c *evaluation) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

// addCrossing records a crossed threshold: as a problem if it blocks operations, else as a
// warning.
func (c *evaluation) addCrossing(x quorum.Crossing) {
	c.Crossed = append(c.Crossed, x)
	if x.Refuses {
		c.Problems = append(c.Problems, x.Text)
	} else {
		c.Warnings = append(c.Warnings, x.Text)
	}
}
