package tables

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/report/status"
)

// mostMovedAside bounds the list. Each reset leaves a few small files on every node.
const mostMovedAside = 6

// movedAsideLines names the largest first.
func movedAsideLines(all []status.MovedAside) (lines []string) {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b status.MovedAside) int { return cmp.Compare(b.Bytes, a.Bytes) })
	shown := min(len(all), mostMovedAside)
	for _, m := range all[:shown] {
		line := fmt.Sprintf("%s: %s in %s", m.Host, units.Bytes(m.Bytes), m.Path)
		if m.Command != "" {
			line += fmt.Sprintf("\nto delete it, run on %s: %s", m.Host, m.Command)
		}
		lines = append(lines, line)
	}
	var rest int64
	for _, m := range all[shown:] {
		rest += m.Bytes
	}
	if len(all) > shown {
		lines = append(lines, fmt.Sprintf("and %d more with %s; -o json lists all", len(all)-shown, units.Bytes(rest)))
	}
	return lines
}
