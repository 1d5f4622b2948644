package scenario

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/history"
	"github.com/ha-install/ha-install/test/sim"
)

// teachJournals has hosts of a world understand the script that lists journals.
func teachJournals(w *sim.World) {
	w.Script(history.JournalsScript, func(h *sim.Host, _ []string) ([]byte, error) {
		var b bytes.Buffer
		for id, lines := range h.Journals {
			fmt.Fprintf(&b, "= %s\n%s\n", id, strings.Join(lines, "\n"))
		}
		return b.Bytes(), nil
	})
}
