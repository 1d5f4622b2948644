package tables

import (
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/status/judge"
)

// safeChanges reads "masters: 3s old; s3://bucket: 41s old".
func safeChanges(all []judge.SafeChange) string {
	var parts []string
	for _, c := range all {
		age := "none yet"
		if !c.Time.IsZero() {
			age = format.Age(c.Age.Duration()) + " old"
		}
		parts = append(parts, fmt.Sprintf("%s: %s", c.Place, age))
	}
	return strings.Join(parts, "; ")
}
