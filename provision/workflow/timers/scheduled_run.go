package timers

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// ScheduledRun is one run of the backup timer on a master.
type ScheduledRun struct {
	Config  templates.BackupConfig
	Version string // of the program
	State   string // path of the file that records the outcome

	// Overrides for tests; leave them zero on a real master.
	Root     string // prefix for the paths of the cluster's files
	Endpoint string // of this master's etcd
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
	return localMaster{localFiles{t.Root}, t.Config.Cluster, t.Config.Carried}
}

func (t ScheduledRun) endpoint() string {
	if t.Endpoint != "" {
		return t.Endpoint
	}
	return "https://" + layout.LocalEtcd(t.Config.Family)
}

func (t ScheduledRun) open(ctx context.Context) (*schedule.Records, *tls.Config, error) {
	cfg, err := session.EtcdClientTLS(ctx, t.master())
	if err != nil {
		return nil, nil, err
	}
	records, err := schedule.Open(ctx, t.endpoint(), cfg)
	return records, cfg, err
}

// LoadScheduledRun reads the configuration of a scheduled run on a master.
func LoadScheduledRun(config, version string) (ScheduledRun, error) {
	c, err := schedule.ReadConfig(config)
	return ScheduledRun{Config: c, Version: version, State: templates.BackupStatePath}, err
}

// ScheduledRunConfig is the path of a scheduled run's configuration on a master.
const ScheduledRunConfig = templates.BackupConfigPath
