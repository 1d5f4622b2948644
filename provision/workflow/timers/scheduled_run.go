package timers

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/resident"
	"github.com/ha-install/ha-install/templates"
)

// ScheduledRun is one run of the backup timer on a master.
type ScheduledRun struct {
	Config  templates.BackupConfig
	Version string // of the program
	State   string // path of the file that records the outcome

	// Overrides for tests; leave them zero on a real master.
	resident.Overrides
	Disk     func() (free, total int64)
	Now      func() time.Time
	Receiver func(master string) string // the address at which a master receives copies
}

func (t ScheduledRun) now() time.Time {
	if t.Now != nil {
		return t.Now().UTC()
	}
	return time.Now().UTC()
}

func (t ScheduledRun) master() localMaster {
	return localMaster{resident.Master{Cluster: t.Config.Cluster, Family: t.Config.Family, Overrides: t.Overrides}, t.Config.Carried}
}

// LoadScheduledRun reads the configuration of a scheduled run on a master.
func LoadScheduledRun(config, version string) (ScheduledRun, error) {
	c, err := resident.Load(config, "ha-install backup schedule INVENTORY", validateConfig)
	return ScheduledRun{Config: c, Version: version, State: templates.BackupStatePath}, err
}

func validateConfig(c templates.BackupConfig) error {
	if c.Cluster == "" || c.Every < time.Second || c.Keep < 1 || !filepath.IsAbs(c.Directory) {
		return errors.New("no cluster, schedule, number to keep or directory")
	}
	if _, err := inventory.ParseCalendar(c.Cron); c.Cron != "" && err != nil {
		return fmt.Errorf("cron: %w", err)
	}
	return nil
}
