package judge

import (
	"time"

	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// watcherSilent is when a watcher, which reports each minute, has stopped.
const watcherSilent = 5 * time.Minute

// watcher warns of a master that cannot be relied on to send alerts.
func (c *evaluation) watcher(h facts.Host) {
	const journal = "journalctl -u " + templates.LogService + " there says why"
	switch w := h.Watcher; {
	case w == nil:
	case w.Service != "active":
		c.warn("%s: alerts: its watcher is %s: run %s", h.Name, w.Service, facts.Apply)
	case !w.At.IsZero() && c.st.At.Sub(h.FromHost(w.At)) > watcherSilent && h.Uptime.Duration() > watcherSilent:
		c.warn("%s: alerts: its watcher has not reported since %s: %s", h.Name, w.At.UTC().Format(time.DateTime+"Z"), journal)
	case w.Err != "":
		c.warn("%s: alerts: %s", h.Name, w.Err)
	}
}
