package status

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates"
)

// ScheduleStatusScript prints a master's backup schedule status, or nothing if it has no
// schedule. $1 is the configuration, $2 the state, $3 the timer, $4 its service.
// dash's echo would expand the JSON's backslashes.
const ScheduleStatusScript = `[ -e "$1" ] || exit 0
printf 'config=%s\n' "$(tr -d '\n' <"$1")"
[ ! -e "$2" ] || printf 'state=%s\n' "$(tr -d '\n' <"$2")"
echo "timer=$(systemctl show --property ActiveState --value "$3")"
echo "result=$(systemctl show --property Result --value "$4")"
`

// readScheduleStatus returns nil if the host has no backup schedule.
func readScheduleStatus(ctx context.Context, h host.Reader) (*ScheduleStatus, error) {
	return readTimerStatus(ctx, h, templates.BackupConfigPath, templates.BackupStatePath, templates.BackupTimer, templates.BackupService)
}

// readTimerStatus runs ScheduleStatusScript. It returns nil if the host lacks that configuration.
func readTimerStatus(ctx context.Context, h host.Reader, config, state, timer, service string) (*ScheduleStatus, error) {
	out, err := h.Query(ctx, "sh", "-c", ScheduleStatusScript, "ha-install-schedule", config, state, timer, service)
	if err != nil || len(bytes.TrimSpace(out)) == 0 {
		return nil, err
	}
	var s ScheduleStatus
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "config":
			err = json.Unmarshal([]byte(value), &s.config)
		case "state":
			err = json.Unmarshal([]byte(value), &s.State)
		case "timer":
			s.Timer = value
		case "result":
			s.Result = value
		}
		if err != nil {
			return nil, fmt.Errorf("the host's answer %.80q: %w", line, err)
		}
	}
	return &s, nil
}

// A master's timer is overdue after this many ticks plus this margin.
const (
	overdueTicks  = 4
	overdueMargin = 2 * time.Minute
)

// backups summarizes the masters' scheduled backups and warns of problems.
func (c *evaluation) backups() {
	st := c.st
	var all ScheduledBackups
	var config templates.BackupConfig
	var since time.Time
	var without []string
	for _, h := range st.Hosts {
		if h.Role != inventory.RoleControlPlane || h.SSH != OK || h.Schedule == nil && len(h.Unchecked) > 0 {
			continue
		}
		s := h.Schedule
		if s == nil {
			without = append(without, h.Name)
			continue
		}
		all.Masters = append(all.Masters, h.Name)
		config, all.Every, all.Cron = s.config, units.Seconds(s.config.Every), s.config.Cron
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
	case len(all.Masters) == 0 && st.backupInterval > 0 && len(without) > 0:
		c.warn("the inventory schedules a backup %s, but no master has the timer for it: run ha-install backup schedule INVENTORY",
			templates.BackupConfig{Every: st.backupInterval, Cron: st.backupCron}.When())
	case len(all.Masters) > 0 && len(without) > 0:
		c.warn("%s: no timer for scheduled backups, which %s have: run ha-install backup schedule INVENTORY",
			strings.Join(without, ", "), strings.Join(all.Masters, ", "))
	}
	if st.Backups = nil; len(all.Masters) == 0 {
		return
	}
	st.Backups = &all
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
func (c *evaluation) warnFailedCopies(name string, s *ScheduleStatus) {
	if s.Sent == nil || s.Err != "" {
		return // the error already covers all locations
	}
	for _, at := range s.Sent.Copies {
		if at.Err != "" {
			c.warn("%s: its backup %s is not at %s: %s", name, s.Sent.Backup, at.Place, strings.TrimPrefix(at.Err, at.Place+": "))
		}
	}
}

// Failed reports whether the master's timer, its last backup, or a copy of that has failed.
func (s *ScheduleStatus) Failed() bool {
	failed := s.Timer != "active" || s.Err != "" || s.Result != "" && s.Result != "success"
	if s.Sent != nil {
		for _, at := range s.Sent.Copies {
			failed = failed || at.Err != ""
		}
	}
	return failed
}

// warnSchedule warns if a master's timer is inactive or overdue, or its last run failed.
func (c *evaluation) warnSchedule(name string, s *ScheduleStatus) {
	silent := overdueTicks*s.config.Tick() + overdueMargin
	switch {
	case s.Timer != "active":
		c.warn("%s: the timer of scheduled backups is %s: run ha-install backup schedule INVENTORY", name, s.Timer)
	case s.Err != "":
		c.warn("%s: scheduled backups: %s", name, s.Err)
	case s.Result != "" && s.Result != "success":
		c.warn("%s: the service of scheduled backups ended with %s: journalctl -u %s there says why",
			name, s.Result, templates.BackupService)
	case !s.At.IsZero() && c.st.At.Sub(s.At) > silent && c.st.At.Sub(s.At) > s.config.Every:
		c.warn("%s: the backup timer has not run since %s", name, s.At.UTC().Format(time.DateTime))
	}
}
