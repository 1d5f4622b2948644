package judge

import (
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// Backups summarizes the scheduled backups of all masters.
type Backups struct {
	Every   units.Seconds `json:"everySeconds"`
	Cron    string        `json:"cron,omitempty"` // the schedule, if it is a cron expression; Every is then the longest gap
	Masters []string      `json:"masters"`        // that have the timer
	// Newest is the backup from which the masters that answer reach the newest moment, or nil. It lies on the master that
	// it names, and at each of its copies that has no error.
	Newest *schedule.BackupRecord `json:"newest,omitempty"`
	Age    units.Seconds          `json:"ageSeconds,omitempty"` // of Newest
	// Places says what the masters together, and each destination alone, can restore now.
	Places []Place `json:"places"`
}

// A master's timer is overdue after this many ticks plus this margin.
const (
	overdueTicks  = 4
	overdueMargin = 2 * time.Minute
)

// backups judges the masters' timers, and then what each place can restore.
func (c *evaluation) backups() {
	st := c.st
	c.BackupTrouble = map[string]string{}
	var with []facts.Host
	var without []string
	for _, h := range st.Hosts {
		switch {
		case h.Role != inventory.RoleControlPlane || h.SSH != facts.OK || h.Schedule == nil && len(h.Unchecked) > 0:
		case h.Schedule == nil:
			without = append(without, h.Name)
		default:
			with = append(with, h)
			c.noteBackupTrouble(h.Name, func() {
				c.warnSchedule(h.Name, h.Schedule)
				c.warnFailedCopies(h.Name, h.Schedule)
			})
		}
	}
	if len(with) == 0 {
		c.noTimers(without)
		return
	}
	config := with[0].Schedule.Config
	c.Backups = &Backups{Every: units.Seconds(config.Every), Cron: config.Cron}
	for _, h := range with {
		c.Backups.Masters = append(c.Backups.Masters, h.Name)
	}
	if len(without) > 0 {
		c.warn("%s: no timer for scheduled backups, which %s have: run ha-install backup schedule INVENTORY",
			strings.Join(without, ", "), strings.Join(c.Backups.Masters, ", "))
	}
	c.recorders(with)
	c.protection(c.survey(with))
}

// noteBackupTrouble keeps the first warning that judge adds for a master.
func (c *evaluation) noteBackupTrouble(name string, judge func()) {
	before := len(c.Warnings)
	judge()
	if len(c.Warnings) > before && c.BackupTrouble[name] == "" {
		c.BackupTrouble[name] = c.Warnings[before]
	}
}

// noTimers is a problem only if the inventory names a schedule. The default begins with the cluster's next apply.
func (c *evaluation) noTimers(masters []string) {
	if c.st.BackupInterval == 0 || len(masters) == 0 {
		return
	}
	when := templates.BackupConfig{Every: c.st.BackupInterval, Cron: c.st.BackupCron}.When()
	if c.st.BackupsAsked && c.st.Quorum.State.HasQuorum() {
		c.unprotected(Unprotected{Text: "the inventory schedules a backup " + when + ", but no master has the timer for it", NoTimer: true})
	} else {
		c.warn("no master takes a backup %s yet: run ha-install backup schedule INVENTORY", when)
	}
}

// warnFailedCopies warns of locations that lack a master's newest backup. The failed attempt may
// predate the last run.
func (c *evaluation) warnFailedCopies(name string, s *facts.Schedule) {
	if s.Sent == nil || s.Err != "" {
		return // the error already covers all locations
	}
	for _, at := range s.Sent.Copies {
		if at.Err != "" {
			c.warn("%s: its backup %s is not at %s: %s", name, s.Sent.Backup, at.Place, strings.TrimPrefix(at.Err, at.Place+": "))
		}
	}
}

// warnSchedule warns if a master's timer is inactive or overdue, or its last run failed.
func (c *evaluation) warnSchedule(name string, s *facts.Schedule) {
	silent := overdueTicks*s.Config.Tick() + overdueMargin
	switch {
	case s.Timer != "active":
		c.warn("%s: the timer of scheduled backups is %s: run ha-install backup schedule INVENTORY", name, s.Timer)
	case s.Err != "":
		c.warn("%s: scheduled backups: %s", name, s.Err)
	case s.Result != "" && s.Result != "success":
		c.warn("%s: the service of scheduled backups ended with %s: journalctl -u %s there says why",
			name, s.Result, templates.BackupService)
	case !s.At.IsZero() && c.st.At.Sub(s.At) > silent && c.st.At.Sub(s.At) > s.Config.Every:
		c.warn("%s: the backup timer has not run since %s", name, s.At.UTC().Format(time.DateTime))
	}
}
