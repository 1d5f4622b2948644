package timers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/machine/memory"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/resident"
	"github.com/ha-install/ha-install/provision/workflow/watch"
	"github.com/ha-install/ha-install/templates"
)

// Resident is the program that stays on a master, in templates.LogService. It records the log and watches the cluster,
// as far as each has a configuration. It always keeps clients from foreign data, and memory from a pod that leaks.
type Resident struct {
	BackupConfig, AlertsConfig string // paths
	Version                    string
	Metrics                    func(io.Writer, status.Status) error
	Tell                       func(string)
}

// job runs until ctx ends. It calls alive at least twice a minute.
type job func(ctx context.Context, alive func())

// Run works until ctx ends. A job whose configuration is damaged does not keep the other from running.
func (r Resident) Run(ctx context.Context) error {
	var jobs []job
	backups, backupsErr := LoadScheduledRun(r.BackupConfig, r.Version)
	if backupsErr == nil && backups.Config.Log {
		jobs = append(jobs, func(ctx context.Context, alive func()) { backups.Record(ctx, 0, alive, r.Tell) })
	}
	options, alertsErr := LoadWatcher(r.AlertsConfig)
	if alertsErr == nil {
		options.Tell = r.Tell
		jobs = append(jobs, func(ctx context.Context, alive func()) { r.watch(ctx, options, alive) })
	} else if !errors.Is(alertsErr, fs.ErrNotExist) {
		_ = schedule.State{At: time.Now().UTC(), Err: alertsErr.Error()}.Write(templates.AlertsStatePath) // the journal has it, too
	}
	if backupsErr != nil && alertsErr != nil {
		return errors.Join(backupsErr, alertsErr)
	}
	for _, err := range []error{backupsErr, alertsErr} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.Tell(err.Error())
		}
	}
	if alertsErr != nil {
		guard := watch.Options{Master: watch.Local("this master"), Fence: watch.LocalFence, Tell: r.Tell}
		jobs = append(jobs, func(ctx context.Context, alive func()) { watch.Guard(ctx, guard, alive) })
	}
	jobs = append(jobs, memory.Keeper{Root: os.DirFS("/"), Kill: kill, Tell: r.Tell}.Run)
	runJobs(ctx, jobs, func() { _, _ = daemon.SdNotify(false, daemon.SdNotifyWatchdog) }) // if systemd hears nothing, it restarts the unit
	return nil
}

func kill(pid int) error { return syscall.Kill(pid, syscall.SIGKILL) }

// runJobs calls feed whenever all jobs have been alive since the last time, so that one cannot hide that the other hangs.
func runJobs(ctx context.Context, jobs []job, feed func()) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	heard := map[int]bool{}
	for i, run := range jobs {
		wg.Go(func() {
			run(ctx, func() {
				mu.Lock()
				defer mu.Unlock()
				if heard[i] = true; len(heard) == len(jobs) {
					clear(heard)
					feed()
				}
			})
		})
	}
	wg.Wait()
}

func (r Resident) watch(ctx context.Context, o watch.Options, alive func()) {
	w := watch.New(o, time.Now())
	var serving sync.WaitGroup
	serving.Go(func() { w.Serve(ctx, r.Metrics) })
	w.Run(ctx, alive)
	serving.Wait()
}

// LoadWatcher reads the configuration of this master's watcher, and its receivers from the file beside it.
func LoadWatcher(file string) (o watch.Options, err error) {
	var address netip.Addr
	o.Config, err = resident.Load(file, "ha-install apply INVENTORY", func(c templates.AlertsConfig) (err error) {
		if address, err = netip.ParseAddr(c.Address); err != nil || c.Cluster == "" || c.Host == "" {
			return errors.New("no cluster, host or address")
		}
		return nil
	})
	if err != nil {
		return o, err
	}
	receivers := filepath.Join(filepath.Dir(file), path.Base(templates.AlertsReceiversPath))
	o.Receivers, err = resident.Load(receivers, "ha-install apply INVENTORY", func([]templates.AlertReceiver) error { return nil })
	o.Master, o.Fence = watch.Local(o.Config.Host), watch.LocalFence
	o.IsTrial = ScheduledRun{Config: templates.BackupConfig{Cluster: o.Config.Cluster, Family: inventory.FamilyOf(address)}}.isTrial
	return o, err
}

// CheckWatcher proves that this master can read etcd. If sends, it also sends its tests, unless the cluster is a trial restore.
func CheckWatcher(ctx context.Context, o watch.Options, sends bool) error {
	if trial, err := o.IsTrial(ctx); trial || err != nil || !sends {
		return err
	}
	if err := watch.Test(ctx, o); err != nil {
		return fmt.Errorf("this master cannot deliver a test to a receiver of spec.alerts:\n%w", err)
	}
	return nil
}
