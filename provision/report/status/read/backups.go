package read

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// noteBackups asks for the timer's state before the disk, so that a backup which the state names is in the listing.
func (c *hostChecks) noteBackups(ctx context.Context, q *look.Questions) {
	_, _ = readScheduleStatus(ctx, q)
	_, _ = schedule.ReadMaster(ctx, q, templates.BackupDir, c.session.Cluster.Metadata.Name)
	q.Files = append(q.Files, templates.LogStatePath)
}

// backups reads a master's timer, what lies on its disk, and what its recorder reports.
func (c *hostChecks) backups(ctx context.Context, h host.Reader) error {
	s, err := readScheduleStatus(ctx, h)
	if err != nil || s == nil {
		return err
	}
	if !s.At.IsZero() { // before its first run, a timer has sent nothing
		c.destinations.list(s.Config)
	}
	if c.st.Holdings, err = schedule.ReadMaster(ctx, h, templates.BackupDir, c.session.Cluster.Metadata.Name); err != nil {
		return err
	}
	c.st.Schedule = s
	if s.Config.Log {
		c.st.ChangeLog, err = readRecorder(ctx, h)
	}
	return err
}

// readRecorder returns an empty state if the recorder has never run.
func readRecorder(ctx context.Context, h host.Reader) (*changelog.State, error) {
	data, err := system.ReadOptional(ctx, h, templates.LogStatePath)
	var s changelog.State
	if err == nil && len(data) > 0 {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		return nil, err
	}
	return &s, nil
}

// destinations lists the places to which the masters send, from this machine, as a restore would.
type destinations struct {
	session *session.Session
	ctx     context.Context

	once    sync.Once
	listing sync.WaitGroup
	found   []schedule.Listed
}

// list starts with the first master that tells its configuration.
func (d *destinations) list(config templates.BackupConfig) {
	sentTo := slices.DeleteFunc(slices.Clone(d.session.Cluster.Spec.Backup.Copies), func(to inventory.BackupCopy) bool {
		return !slices.ContainsFunc(config.LogDestinations(), func(c templates.ScheduledCopy) bool { return c.To == to.To })
	})
	d.once.Do(func() {
		d.listing.Go(func() { d.found = parallel.Map(sentTo, d.read) })
	})
}

func (d *destinations) read(to inventory.BackupCopy) schedule.Listed {
	return schedule.ReadDestination(d.ctx, to.To, d.session.Cluster.Metadata.Name, func(ctx context.Context) (*copies.Place, error) {
		return copies.Open(ctx, to, d.session.BaseDir)
	})
}

// wait must follow the checks of all hosts.
func (d *destinations) wait() []schedule.Listed {
	d.listing.Wait()
	return d.found
}
