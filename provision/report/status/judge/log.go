package judge

import (
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// Kubernetes renews its leases every few seconds, so an old change means a log that has stopped.
const (
	lateOnMaster  = time.Minute
	trimmedLately = 24 * time.Hour
)

// recorders warns of what the masters' recorders report. What their log is worth shows only in its files.
func (c *evaluation) recorders(masters []facts.Host) {
	// Directly after apply, no recorder has reported yet.
	begun := slices.ContainsFunc(masters, func(h facts.Host) bool { return h.ChangeLog != nil && !h.ChangeLog.Since.IsZero() })
	for _, h := range masters {
		if s := h.ChangeLog; s != nil && (begun || s.Err != "") {
			c.noteBackupTrouble(h.Name, func() { c.warnRecorder(h.Name, s) })
		}
	}
}

func (c *evaluation) warnRecorder(name string, s *changelog.State) {
	newest := s.Newest.Time
	if newest.IsZero() {
		newest = s.Since
	}
	switch {
	case !c.st.Quorum.State.HasQuorum(): // then nothing changes, and the cause is known
	case s.Err != "":
		c.warn("%s: its log of changes has stopped: %s", name, s.Err)
	case newest.IsZero():
		c.warn("%s: it has not begun its log of changes: journalctl -u %s there says why", name, templates.LogService)
	case c.st.At.Sub(newest) > lateOnMaster:
		c.warn("%s: its log of changes ends at %s: journalctl -u %s there says why", name, newest.UTC().Format(time.DateTime+"Z"), templates.LogService)
	}
	if c.st.At.Sub(s.Trimmed) < trimmedLately {
		c.warn("%s: its disk is short of space, so it has removed the older part of its log of changes", name)
	}
	if s.PruneErr != "" {
		c.warn("%s: it cannot prune its log of changes: %s", name, s.PruneErr)
	}
	for _, to := range s.Copies {
		if to.Err != "" {
			c.warn("%s: it cannot send its log of changes: %s", name, to.Err)
		}
		if to.PruneErr != "" {
			c.warn("%s: it cannot prune the log of changes at %s: %s", name, to.Place, to.PruneErr)
		}
	}
}
