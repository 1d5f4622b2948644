package judge

import (
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/provision/status/internal/facts"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates"
)

// Backups summarizes the scheduled backups of all masters.
type Backups struct {
	Every   units.Seconds
	Cron    string
	Masters []string
	Newest  *schedule.BackupRecord
	Age     units.Seconds
}

// A master's timer is overdue after this many ticks plus this margin.
const (
	overdueTicks  = 4
	overdueMargin = 2 * time.Minute
)

// backups summarizes the masters' scheduled backups and warns of problems.
func (c *evaluation) backups() {
	st := c.st
	var all Backups
	var config templates.BackupConfig
	var since time.Time
	var without []string
	for _, h := range st.Hosts {
		if h.Role != inventory.RoleControlPlane || h.SSH != facts.OK || h.Schedule == nil && len(h.Unchecked) > 0 {
			continue
		}
		s := h.Schedule
		if s == nil {
			without = append(without, h.Name)
			continue
		}
		all.Masters = append(all.Masters, h.Name)
		config, all.Every, all.Cron = s.Config, units.Seconds(s.Config.Every), s.Config.Cron
		if s.Last != nil && (all.Newest == nil || s.Last.Period.After(all.Newest.Period)) {
			all.Newest = s.Last
		}
		if since.IsZero() || !s.Since.IsZero() && s.Since.Before(since) {
			since = s.Since
		}
		c.warnSchedule(h.Name, s)
		c.warnFailedCopies(h.Name, s)
	}
	switch {
	case len(all.Masters) == 0 && st.BackupInterval > 0 && len(without) > 0:
		c.warn("the inventory schedules a backup %s, but no master has the timer for it: run ha-install backup schedule INVENTORY",
			templates.BackupConfig{Every: st.BackupInterval, Cron: st.BackupCron}.When())
	case len(all.Masters) > 0 && len(without) > 0:
		c.warn("%s: no timer for scheduled backups, which %s have: run ha-install backup schedule INVENTORY",
			strings.Join(without, ", "), strings.Join(all.Masters, ", "))
	}
	if len(all.Masters) == 0 {
		return
	}
	c.Backups = &all
	if all.Newest == nil {
		if !since.IsZero() && config.Overdue(since, st.At) {
			c.warn("no scheduled backup was made since %s, although one is due %s: journalctl -u %s on a master says why",
				since.UTC().Format(time.DateTime), config.When(), templates.BackupService)
		}
		return
	}
	all.Age = units.Seconds(st.At.Sub(all.Newest.Time).Round(time.Second))
	if config.Overdue(all.Newest.Time, st.At) {
		c.warn("the newest scheduled backup is %s old, and one is due %s: journalctl -u %s on a master says why",
			all.Age.Duration(), config.When(), templates.BackupService)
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
