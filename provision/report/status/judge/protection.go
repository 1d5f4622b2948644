package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// Place is what one place can restore by itself, judged from the files that lie there now.
type Place struct {
	Place string `json:"place"` // "masters", or the URL of a destination
	// Backup names the backup from which the place reaches its newest moment, which Revision and Time are. All three are
	// empty if the place can restore nothing, or could not be listed.
	Backup   string    `json:"backup,omitempty"`
	Revision int64     `json:"revision,omitempty"`
	Time     time.Time `json:"time,omitzero"`
	Holders  []string  `json:"holders,omitempty"` // the masters that have that backup
	Fault    string    `json:"fault,omitempty"`   // why the place would lose more than it should
}

// SafeChange is the newest change that the log of changes has at one place. Only Place is set if the log is
// not there yet, or continues no backup there.
type SafeChange struct {
	Place    string        `json:"place"` // "masters", or the URL of a destination
	Revision int64         `json:"revision,omitempty"`
	Time     time.Time     `json:"time,omitzero"`
	Age      units.Seconds `json:"ageSeconds"`
}

// Unprotected is a protection that is on, and has not healed.
type Unprotected struct {
	Text    string
	NoTimer bool
	// RenewalOn is the master whose renewal of certificates fails; "" if the backups do.
	RenewalOn string
}

func (c *evaluation) unprotected(u Unprotected) {
	c.Unprotected = append(c.Unprotected, u)
	c.problem("%s", u.Text)
}

// survey takes the history from etcd and the ownership markers. Without etcd, it takes the cluster ID of the timers' record.
func (c *evaluation) survey(masters []facts.Host) schedule.Survey {
	s := schedule.Survey{Now: c.st.At, Config: masters[0].Schedule.Config, Cluster: c.st.Quorum.ClusterID, Destinations: c.st.Destinations, Started: true}
	for _, m := range c.st.Quorum.Members {
		if m.Inputs != nil && m.Inputs.Last != nil {
			s.Revision = max(s.Revision, m.Inputs.Last.Revision)
		}
	}
	for _, h := range masters {
		s.Masters = append(s.Masters, schedule.Listed{Name: h.Name, Holdings: h.Holdings})
		s.Started = s.Started && h.APIServerAge < schedule.HealingTime
		if marker := h.Files.Marker; s.CASHA256 == "" || slices.Contains(marker.CAs(), s.CASHA256) { // one may have missed a rotation
			s.CASHA256 = marker.CASHA256
		}
		if last := h.Schedule.Last; last != nil {
			s.Cluster = cmp.Or(s.Cluster, last.ClusterID)
		}
		if timer := h.Schedule; timer.Timer == "active" && (!timer.At.IsZero() || cmp.Or(timer.Result, "success") == "success") {
			s.Timers = append(s.Timers, timer.State)
		}
		if isTrial(h) { // the destinations are production's
			s.Destinations = nil
		}
	}
	return s
}

func isTrial(h facts.Host) bool {
	return h.ChangeLog != nil && h.ChangeLog.Trial || len(h.Holdings.Backups) > 0 && h.Holdings.Backups[0].Manifest.Snapshot.Trial
}

// protection publishes what each place can restore. Without quorum nothing heals, and the cause is known.
func (c *evaluation) protection(s schedule.Survey) {
	all := s.Assess()
	for _, p := range all {
		c.Backups.Places = append(c.Backups.Places, placeOf(p))
		if s.Config.Log {
			c.ChangeLog = append(c.ChangeLog, c.safeChange(p, s))
		}
		where := "backups at " + p.Place + ": "
		if p.Place == schedule.OnMasters {
			where = "backups on the masters: "
		}
		switch {
		case p.Fault == "":
		case p.Healing || !c.st.Quorum.State.HasQuorum() || c.st.BackedUpElsewhere:
			c.warn("%s", where+p.Fault)
		default:
			c.unprotected(Unprotected{Text: where + p.Fault})
		}
	}
	if masters := all[0]; masters.Restorable {
		c.newestBackup(masters, s)
	}
}

func placeOf(p schedule.Protection) Place {
	place := Place{Place: p.Place, Holders: p.Holders, Fault: p.Fault}
	if p.Restorable {
		place.Backup, place.Revision, place.Time = backup.Name(p.Newest.Base.Manifest.Time), p.Newest.Revision, p.Newest.Time
	}
	return place
}

// safeChange takes the recorders' word only for a place that this machine cannot list, and where a master has just
// seen the backup. They judge from their own listings.
func (c *evaluation) safeChange(p schedule.Protection, s schedule.Survey) SafeChange {
	var newest changelog.Position
	if p.Restorable && p.Newest.Revision > p.Newest.Base.Manifest.Snapshot.Revision {
		newest = changelog.Position{Revision: p.Newest.Revision, Time: p.Newest.Time}
	}
	for _, h := range c.st.Hosts {
		if h.ChangeLog == nil || !p.Unlisted || !s.SeenByAMaster(p.Place) {
			continue
		}
		for _, to := range h.ChangeLog.Copies {
			if to.Place == p.Place && to.Newest.Time.After(newest.Time) {
				newest = to.Newest
			}
		}
	}
	safe := SafeChange{Place: p.Place, Revision: newest.Revision, Time: newest.Time}
	if !safe.Time.IsZero() {
		safe.Age = units.Seconds(max(c.st.At.Sub(safe.Time), 0).Round(time.Second))
	}
	return safe
}

// newestBackup describes the masters' newest backup, and says for each destination whether it lies there.
func (c *evaluation) newestBackup(masters schedule.Protection, s schedule.Survey) {
	base := masters.Newest.Base
	newest := schedule.RecordOf(base, masters.Holders[0])
	if slices.Contains(masters.Holders, base.Manifest.TakenBy) {
		newest.Host = base.Manifest.TakenBy
	}
	for _, t := range s.Timers {
		if t.Last != nil && t.Last.Time.Equal(newest.Time) {
			newest.Period, newest.Setup = t.Last.Period, t.Last.Setup
		}
		if t.Sent != nil && t.Sent.Backup == base.Name() { // nothing lists the other directories on the masters
			newest.Copies = append(newest.Copies, slices.DeleteFunc(slices.Clone(t.Sent.Copies), func(c schedule.Copy) bool { return !c.OnMaster() })...)
		}
	}
	for _, at := range s.Destinations {
		there := schedule.Copy{Place: at.Name}
		if !at.Has(base.Manifest) {
			there.Err = "no complete copy was found there"
		}
		newest.Copies = append(newest.Copies, there)
	}
	if !newest.Keys {
		c.warn("the newest scheduled backup has no keys, so it cannot be restored to new hosts: run ha-install apply INVENTORY")
	}
	c.Backups.Newest, c.Backups.Age = &newest, units.Seconds(c.st.At.Sub(newest.Time).Round(time.Second))
}
