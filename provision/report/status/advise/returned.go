package advise

import (
	"slices"

	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// backFromBeforeRecovery reports whether recover can clean and join the host, which a finished recovery has given
// up. Unlike remove, it takes all such masters at once, but it needs every host.
func (d hostDiagnosis) backFromBeforeRecovery() bool {
	allAnswer := !slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool { return h.SSH != facts.OK })
	return allAnswer && slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool {
		note := h.Files.Note
		return note != nil && note.Done && slices.Contains(note.Lost, d.h.Name)
	})
}
