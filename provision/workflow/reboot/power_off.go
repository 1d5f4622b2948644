package reboot

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

var (
	inhibitorFunctions = shell.Script(scripts, "reboot/inhibitors.sh", nil)
	powerOffScript     = shell.Script(scripts, "reboot/power_off.sh", shell.Values{"INHIBITORS": inhibitorFunctions})
)

var inhibitorsScript = shell.Script(scripts, "reboot/list_inhibitors.sh", shell.Values{"INHIBITORS": inhibitorFunctions})

const (
	// powerOffDelay lets the run finish its journal, and release the lock.
	powerOffDelay = 5 * time.Second
	// inhibitorPatience is more than most updates of packages take.
	inhibitorPatience = 2 * time.Minute
	// lastPodsGrace is what a pod gets by default.
	lastPodsGrace = 30 * time.Second
)

func seconds(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }

// inhibitors names the programs that block a host's shutdown, or returns "".
func inhibitors(ctx context.Context, h host.Reader) (string, error) {
	out, err := h.Query(ctx, "sh", "-c", inhibitorsScript, "inhibitors")
	return diagnose.Printable(string(out)), err
}

// awaitInhibitors precedes a reboot, which is never so urgent that it should interrupt dpkg.
func (r *rollingReboot) awaitInhibitors(ctx context.Context, ih inventory.Host) error {
	waiting, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return phase.Wait(waiting, phase.Check{Name: ih.Name + " to allow a reboot", Every: time.Second, Run: func(ctx context.Context) error {
		who, err := inhibitors(ctx, r.On(ih.Name))
		if who != "" {
			return errors.New("a program blocks its shutdown: " + who)
		}
		return err
	}})
}

func (c *wholeCluster) powerOff(ih inventory.Host) phase.Phase {
	h := c.On(ih.Name)
	return phase.Phase{
		Name: "power-off", Host: ih.Name, Explain: explain(phase.ChangeRun, "the host", "POWERS OFF"),
		Do: func(ctx context.Context) error {
			who, err := inhibitors(ctx, h)
			if err != nil {
				return err
			}
			if who != "" {
				phase.Tell(ctx, fmt.Sprintf("warning: %s powers off only when this has ended, or after %s: %s", ih.Name, inhibitorPatience, who))
			}
			if err := system.RunAll(ctx, h, powerOffTimer(timing.LinkOf(ctx).Allow(powerOffDelay, timing.SurveyTrips))); err != nil {
				return err
			}
			_, err = h.Upload(ctx, host.File{Path: ImminentFile, Mode: 0o644, Content: []byte("off\n")})
			return err
		},
	}
}

// powerOffTimer has the script in its command line, where systemd would expand a variable in braces. The script has none.
func powerOffTimer(delay time.Duration) []string {
	return []string{
		"systemd-run", "--quiet", "--collect", "--on-active=" + seconds(delay), "--timer-property=AccuracySec=100ms",
		"sh", "-c", powerOffScript, "poweroff", seconds(inhibitorPatience), seconds(lastPodsGrace),
	}
}
