package templates

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
)

// The unit that records the log of changes on a master, and the file in which the recorder reports. The watcher runs in it too.
const (
	LogService   = "hainstall-log.service"
	LogUnit      = systemdDir + LogService
	LogStatePath = "/var/lib/ha-install/log-state.json"
)

// KeepFor is the age up to which scheduled backups stay, whatever their number; 0 for none. It adds one period
// to KeepDays, because a moment needs the backup before it.
func (c BackupConfig) KeepFor() time.Duration {
	if c.KeepDays == 0 {
		return 0
	}
	return time.Duration(c.KeepDays)*24*time.Hour + c.Every
}

// LogDestinations leaves out masters://, because each master records its own log.
func (c BackupConfig) LogDestinations() []ScheduledCopy {
	return slices.DeleteFunc(slices.Clone(c.Copies), func(to ScheduledCopy) bool {
		at, err := to.Place()
		return err == nil && at.Scheme == inventory.CopyMasters
	})
}

// LogLabelFile is BackupLabelFiles for LogService.
func LogLabelFile() File { return labelFile(LogService) }

func logUnit() File {
	return File{Path: LogUnit, Mode: 0o644, Content: fmt.Appendf(nil, logServiceText, BackupProgram, BackupConfigPath)}
}

// With one thread for Go code, no other thread spins at each event. The disk's priority is not idle as for a
// backup, because a busy etcd would then keep the segments from being saved. The recorder feeds the
// watchdog every few seconds, also without etcd or quorum, so systemd restarts only one that hangs.
const logServiceText = `[Unit]
Description=Log of etcd's changes, from this master's member
Documentation=https://github.com/ha-install/ha-install
StartLimitIntervalSec=0

[Service]
ExecStart=%s backup record --config %s
Environment=GOMAXPROCS=1 GOMEMLIMIT=96MiB
WatchdogSec=60
Restart=always
RestartSec=2
UMask=0077
NoNewPrivileges=yes
OOMScoreAdjust=1000
MemoryMax=25%%
SyslogLevel=notice

[Install]
WantedBy=multi-user.target
`
