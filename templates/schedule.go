package templates

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
)

// Paths and units for scheduled backups on a master. The units avoid the prefix
// "ha-install-", which marks steps that a run waits for.
const (
	BackupProgram    = "/usr/local/lib/ha-install/ha-install" // this program
	BackupConfigPath = "/etc/ha-install/backup.json"
	BackupTimer      = "hainstall-backup.timer"
	BackupService    = "hainstall-backup.service"
	BackupStatePath  = "/var/lib/ha-install/backup-state.json" // result of the last schedule check
	BackupDir        = "/var/lib/ha-install/backups"

	systemdDir = "/etc/systemd/system/"
)

// BackupConfig configures scheduled backups. It is the same on all masters.
type BackupConfig struct {
	Cluster    string        `json:"cluster"`
	Every      time.Duration `json:"everyNanoseconds"` // with Cron: the longest time between two backups
	Cron       string        `json:"cron,omitempty"`   // the schedule, if it is a cron expression; see inventory.ParseCalendar
	Keep       int           `json:"keep"`
	Recipients []string      `json:"recipients"` // age recipients; if empty, backups omit the cluster's keys
	Directory  string        `json:"directory"`
	// Copies lists the locations that each backup is sent to.
	Copies  []ScheduledCopy  `json:"copies,omitempty"`
	Carried *Carried         `json:"carried,omitempty"` // set for an adopted cluster
	Family  inventory.Family `json:"family,omitempty"`  // of etcd; "" for IPv4

	KeepDays int `json:"keepDays,omitempty"`
	// Daily is the number of days of which one backup each stays, beside the newest Keep.
	Daily int  `json:"daily,omitempty"`
	Log   bool `json:"log,omitempty"` // the master records a log of changes
}

// Tick is how often a master checks whether a backup is due, or one is lost.
func (c BackupConfig) Tick() time.Duration { return min(tickFor(c.Every), time.Minute) }

// tickFor returns the longest tick that fits a dozen times into a period.
func tickFor(period time.Duration) time.Duration {
	tick := ticks[0].every
	for _, t := range ticks {
		if t.every <= period/12 {
			tick = t.every
		}
	}
	return tick
}

// Overdue reports whether a whole scheduled backup was missed since the given time: it was due,
// and the one after it is due too.
func (c BackupConfig) Overdue(since, now time.Time) bool {
	if calendar, err := inventory.ParseCalendar(c.Cron); err == nil {
		return now.After(calendar.Next(calendar.Next(since)))
	}
	return now.Sub(since) > 2*c.Every
}

// When words the schedule: `every 6h0m0s`, or `at "0 2 * * *" (UTC)`.
func (c BackupConfig) When() string {
	if c.Cron != "" {
		return fmt.Sprintf("at %q (UTC)", c.Cron)
	}
	return "every " + c.Every.String()
}

// Grace is how long a master waits for the previous one in the rotation.
func (c BackupConfig) Grace() time.Duration { return 3 * c.Tick() }

// ticks lists the intervals with their systemd OnCalendar values, shortest first.
var ticks = []struct {
	every    time.Duration
	calendar string
}{
	{5 * time.Second, "*:*:0/5"}, {10 * time.Second, "*:*:0/10"}, {30 * time.Second, "*:*:0/30"},
	{time.Minute, "*:0/1:00"}, {5 * time.Minute, "*:0/5:00"},
}

// BackupFiles returns the files, other than the program, that a master needs to
// take scheduled backups and to send and receive copies.
func BackupFiles(c *inventory.Cluster, ih inventory.Host, keys []CopyKeys) ([]File, error) {
	b := c.Spec.Backup
	copies, files, err := scheduledCopies(b, keys)
	if err != nil {
		return nil, err
	}
	config := BackupConfig{Cluster: c.Metadata.Name, Every: b.Every(), Cron: b.Cron(), Keep: b.Keep, Recipients: slices.Concat([]string{}, b.Recipients), Directory: BackupDir, Copies: copies, Carried: CarriedBy(c)}
	config.KeepDays, config.Daily, config.Log = b.KeepDays, b.Daily(), b.Log
	if ih.IP().Is6() {
		config.Family = inventory.IPv6
	}
	document, err := json.MarshalIndent(config, "", "  ")
	if err != nil {
		return nil, err
	}
	files = append(files,
		File{Path: BackupConfigPath, Mode: 0o600, Content: append(document, '\n')},
		File{Path: systemdDir + BackupService, Mode: 0o644, Content: fmt.Appendf(nil, backupService, BackupProgram, BackupConfigPath)},
		File{Path: systemdDir + BackupTimer, Mode: 0o644, Content: timerUnit("Looks whether a backup of etcd is due", config.Tick())})
	if NeedsLogService(c) {
		files = append(files, logUnit())
	}
	return append(files, receiveUnits(ih)...), nil
}

// BackupUnits are the paths of the unit files.
func BackupUnits() []string { return []string{systemdDir + BackupTimer, systemdDir + BackupService} }

// The service has no namespace sandbox, because systemd cannot create one in every
// container. The OOM killer picks it before etcd. It logs only notices and above,
// so that routine checks do not fill the journal.
const backupService = `[Unit]
Description=Scheduled backup of etcd, by the master whose turn it is
Documentation=https://github.com/ha-install/ha-install
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=%s backup turn --config %s
UMask=0077
NoNewPrivileges=yes
OOMScoreAdjust=1000
MemoryMax=50%%
Nice=10
IOSchedulingClass=idle
TimeoutStartSec=2h
SyslogLevel=notice
LogLevelMax=notice
`

// timerUnit returns a timer that fires at one of the ticks.
func timerUnit(description string, tick time.Duration) []byte {
	calendar := ""
	for _, t := range ticks {
		if t.every == tick {
			calendar = t.calendar
		}
	}
	return fmt.Appendf(nil, timerText, description, calendar, min(tick/5, 20*time.Second).Milliseconds())
}

// The next tick makes up for a missed one. The clock and the record in etcd decide
// what is due, not the timer.
const timerText = `[Unit]
Description=%s

[Timer]
OnCalendar=%s
RandomizedDelaySec=%dms
AccuracySec=1s
Persistent=true

[Install]
WantedBy=timers.target
`
