package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates"
)

// HealingTime is how long the masters may take to replace what is lost, or to protect a new history or destination.
const HealingTime = 5 * time.Minute

// OnMasters is the name of the place that the masters' own disks make up together.
const OnMasters = "masters"

// Subject names what the timers protect, and where. With each new one, they get HealingTime for its first backup.
func Subject(c templates.BackupConfig, cluster quorum.MemberID, caSHA256 string) string {
	parts := []string{string(changelog.NewHistory(cluster, caSHA256))}
	if c.Log {
		parts = append(parts, "log")
	}
	for _, to := range c.LogDestinations() {
		parts = append(parts, to.To)
	}
	return strings.Join(parts, " ")
}

// Listed is what lies on one master, or at one destination.
type Listed struct {
	Name string
	restorable.Holdings
	Err error // why a destination could not be listed
}

// Survey is all that decides whether a running cluster is protected.
type Survey struct {
	Now      time.Time
	Config   templates.BackupConfig
	Cluster  quorum.MemberID
	CASHA256 string
	Revision int64 // etcd's
	// Started means that the control plane started within HealingTime, so its timers may not have caught up.
	Started      bool
	Timers       []State // of the masters whose timer is active
	Masters      []Listed
	Destinations []Listed
}

// Protection is what one place can restore by itself.
type Protection struct {
	Place string
	// Newest is zero unless Restorable.
	Newest     restorable.Span
	Restorable bool
	Holders    []string // for OnMasters: those that have the backup of Newest
	Unlisted   bool     // the place could not be listed, so nothing is known of it
	// Fault says why the place would lose more than it should. Healing means that this may still mend itself in time.
	Fault   string
	Healing bool
	// Starting means that the place gets its first backup, or its first log. It has no Fault then.
	Starting bool
}

// Assess judges the masters together, and then each destination.
func (s Survey) Assess() []Protection {
	var together restorable.Holdings
	for _, m := range s.Masters {
		together = together.With(m.Holdings)
	}
	masters := s.assess(Listed{Name: OnMasters, Holdings: together}, together)
	for _, m := range s.Masters {
		if masters.Restorable && m.Has(masters.Newest.Base.Manifest) {
			masters.Holders = append(masters.Holders, m.Name)
		}
	}
	if masters.Restorable && masters.Fault == "" {
		masters.Fault, masters.Healing = s.redundancy(masters.Newest)
	}
	all := []Protection{masters}
	for _, at := range s.Destinations {
		all = append(all, s.assess(at, together))
	}
	return all
}

// Has reports whether a complete copy of the backup lies there.
func (l Listed) Has(m backup.Manifest) bool {
	return slices.ContainsFunc(restorable.Judge(restorable.Holdings{Backups: l.Backups}), func(s restorable.Span) bool {
		return s.Base.Manifest.Digest == m.Digest
	})
}

func (s Survey) history() changelog.History { return changelog.NewHistory(s.Cluster, s.CASHA256) }

func (s Survey) assess(at Listed, masters restorable.Holdings) Protection {
	p := Protection{Place: at.Name}
	if at.Err != nil {
		p.Unlisted, p.Fault, p.Healing = true, "this machine cannot list it: "+at.Err.Error(), s.SeenByAMaster(at.Name)
		if p.Healing {
			p.Fault += "; a master has found the newest backup there within the last five minutes"
		}
		p.Healing = p.Healing || s.starting() && !s.hasHad(at.Name)
		return p
	}
	p.Newest, p.Restorable = restorable.Judge(at.Holdings).Of(s.history()).Newest()
	switch base := p.Newest.Base.Manifest; {
	case !p.Restorable && s.starting() && !s.hasHad(at.Name):
		p.Starting = true
	case !p.Restorable:
		p.Fault = "no complete backup of the running cluster lies there"
	case s.Config.Overdue(base.Time, s.Now):
		p.Fault = fmt.Sprintf("its newest backup is %s old, and one is due %s", s.Now.Sub(base.Time).Round(time.Second), s.Config.When())
		p.Healing = s.Started || s.starting()
	case s.Config.Log:
		p.Fault, p.Healing = s.lag(at, p.Newest, masters)
		if p.Fault != "" && s.starting() {
			p.Fault, p.Healing, p.Starting = "", false, true
		}
	}
	return p
}

// lateAfter is when a log that lacks changes has stopped. A destination gets them within a minute.
const lateAfter = 3 * time.Minute

// lag says whether a place lacks changes for longer than they take to get there. The masters' log tells how old those
// are, because a cluster without quorum makes none.
func (s Survey) lag(at Listed, newest restorable.Span, masters restorable.Holdings) (fault string, healing bool) {
	since := newest.Time
	next, logged := masters.FirstBeyond(newest)
	if logged {
		since = next.Time
	}
	_, gap := at.FirstBeyond(newest)
	ends := fmt.Sprintf("revision %d of %s", newest.Revision, stamp(newest.Time))
	switch behind := s.Now.Sub(since); {
	case gap:
		return "its log of changes has a gap after " + ends, behind < HealingTime
	case behind > lateAfter && (logged || newest.Revision < s.Revision):
		return "its log of changes ends with " + ends, behind < HealingTime
	}
	return "", false
}

// redundancy says whether the loss of one master would take the backups along.
func (s Survey) redundancy(newest restorable.Span) (fault string, healing bool) {
	var able []string
	for _, m := range s.Masters {
		if base := m.Standing(s.history()).Base; !base.IsZero() && !s.Config.Overdue(base, s.Now) {
			able = append(able, m.Name)
		}
	}
	underWay := s.Now.Sub(newest.Base.Manifest.Time) < HealingTime && !s.hasHad(OnMasters)
	if len(able) >= min(Redundancy, len(s.Masters)) || underWay {
		return "", false
	}
	// A master that has just joined gets a backup with its timer's first run.
	return "only " + cmp.Or(strings.Join(able, ""), "one of them") + " has a current backup", s.Started || slices.ContainsFunc(s.Timers, s.isNew)
}

// isNew reports whether a timer has had less than HealingTime for the subject.
func (s Survey) isNew(t State) bool {
	switch {
	case t.At.IsZero(): // its first run has not ended; if that fails, systemd or its state says so
		return true
	case s.worksOnSubject(t):
		return s.Now.Sub(t.Since) < HealingTime
	}
	return s.Started || t.Err == "" && s.Now.Sub(t.At) < HealingTime // its next run meets the subject
}

// worksOnSubject is also true for the state of an earlier release, which names none.
func (s Survey) worksOnSubject(t State) bool {
	return t.For == Subject(s.Config, s.Cluster, s.CASHA256) || t.For == "" && t.Last != nil && t.Last.ClusterID == s.Cluster
}

// starting reports whether the subject is new to all timers that work.
func (s Survey) starting() bool {
	old := func(t State) bool { return s.worksOnSubject(t) && !s.isNew(t) }
	return slices.ContainsFunc(s.Timers, s.isNew) && !slices.ContainsFunc(s.Timers, old)
}

// hasHad reports whether a backup should lie at a place already, because a timer has recorded or sent one. Such a
// record proves no backup. It only ends the wait for the first.
func (s Survey) hasHad(place string) bool {
	return slices.ContainsFunc(s.Timers, func(t State) bool {
		switch {
		case !s.worksOnSubject(t):
			return false
		case place == OnMasters:
			return t.Last != nil && t.Last.ClusterID == s.Cluster && cmp.Or(t.Last.CASHA256, s.CASHA256) == s.CASHA256
		}
		return t.Sent != nil && slices.ContainsFunc(t.Sent.Copies, func(c Copy) bool { return c.Place == place })
	})
}

// SeenByAMaster reports whether a master has found its newest backup at a destination within HealingTime.
// It is for one that only the masters can reach, or for which this machine has no credentials.
func (s Survey) SeenByAMaster(place string) bool {
	return slices.ContainsFunc(s.Timers, func(t State) bool {
		return s.worksOnSubject(t) && t.Sent != nil && t.Sent.At(t.Sent.Backup, place) && s.Now.Sub(t.Sent.Tried) < HealingTime
	})
}
