package judge

import (
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/internal/changelog"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates"
)

// SafeChange is the newest change that the log has at one place.
type SafeChange struct {
	Place    string
	Revision int64
	Time     time.Time
	Age      units.Seconds
}

// OnMasters is the place that stands for the masters' own disks.
const OnMasters = "masters"

// Kubernetes renews its leases every few seconds, so an old change means a log that has stopped.
const (
	lateOnMaster      = time.Minute
	lateAtDestination = 3 * time.Minute
	trimmedLately     = 24 * time.Hour
)

// changeLog finds the newest safe change on the masters and at each destination, and warns of what endangers it.
// It follows backups, because a log is worth nothing without its base.
func (c *evaluation) changeLog() {
	continued := false
	var since time.Time
	for _, h := range c.st.Hosts {
		s := h.ChangeLog
		if s == nil {
			continue
		}
		c.noteSafe(OnMasters, s.Newest)
		for _, to := range s.Copies {
			if !s.Trial {
				c.noteSafe(to.Place, to.Newest)
			}
		}
		if s.Since.After(since) {
			since = s.Since
		}
		continued = continued || c.hasBase(s)
	}
	begun := !since.IsZero() // directly after apply, no recorder has reported yet
	for _, h := range c.st.Hosts {
		if s := h.ChangeLog; s != nil && (begun || s.Err != "") {
			c.warnRecorder(h.Name, s)
		}
	}
	for i := range c.ChangeLog {
		safe := &c.ChangeLog[i]
		if !continued {
			*safe = SafeChange{Place: safe.Place}
		}
		if !safe.Time.IsZero() {
			safe.Age = units.Seconds(max(c.st.At.Sub(safe.Time), 0).Round(time.Second))
		}
		late := safe.Age.Duration() > lateAtDestination || safe.Time.IsZero() && c.st.At.Sub(since) > lateAtDestination
		if continued && late && safe.Place != OnMasters && c.st.Quorum.State.HasQuorum() {
			c.warn("the log of changes has not reached %s for over %s: journalctl -u %s on a master says why", safe.Place, lateAtDestination, templates.LogService)
		}
	}
	if begun && !continued {
		c.warn("the log of changes does not continue the newest backup, so later changes are not safe until the masters have taken the next one")
	}
}

func (c *evaluation) noteSafe(place string, p changelog.Position) {
	i := slices.IndexFunc(c.ChangeLog, func(s SafeChange) bool { return s.Place == place })
	if i < 0 {
		i, c.ChangeLog = len(c.ChangeLog), append(c.ChangeLog, SafeChange{Place: place})
	}
	if p.Time.After(c.ChangeLog[i].Time) {
		c.ChangeLog[i].Revision, c.ChangeLog[i].Time = p.Revision, p.Time
	}
}

// hasBase reports whether a master's log has no gap after the newest scheduled backup.
func (c *evaluation) hasBase(s *changelog.State) bool {
	if c.Backups == nil || c.Backups.Newest == nil {
		return false
	}
	base := c.Backups.Newest
	return s.History.ClusterID() == base.ClusterID.String() && base.Revision >= s.Missing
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
