package tables

import (
	"fmt"
	"io"
	"strings"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/remote/host"
)

func renderList(out io.Writer, head string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(out, "\n%s:\n", head)
	}
	for _, l := range lines {
		fmt.Fprintf(out, "  %s\n", format.Indent(l))
	}
}

// healthCell shortens a health result to a table cell. The details appear below the table.
func healthCell(s string) string {
	switch {
	case s == "ok":
		return "ok"
	case s == "":
		return "-"
	case strings.Contains(s, host.TunnelsForbidden):
		return "not asked"
	default:
		return "DOWN"
	}
}
