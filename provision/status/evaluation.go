package status

import (
	"fmt"

	"github.com/ha-install/ha-install/provision/quorum"
)

// evaluation collects the results of Evaluate.
type evaluation struct {
	st       *Status
	problems []string
	warnings []string
	crossed  []quorum.Crossing
	expiring []HostStatus // whose first certificate is a problem
}

func (c *evaluation) problem(format string, args ...any) {
	c.problems = append(c.problems, fmt.Sprintf(format, args...))
}

func (c *evaluation) warn(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

// addCrossing records a crossed threshold: as a problem if it blocks operations, else as a
// warning.
func (c *evaluation) addCrossing(x quorum.Crossing) {
	c.crossed = append(c.crossed, x)
	if x.Refuses {
		c.problems = append(c.problems, x.Text)
	} else {
		c.warnings = append(c.warnings, x.Text)
	}
}
